# An image of the memsqs server. examples/compose shows how to use it beside other services.
#
#   docker build -t memsqs .
#   docker run --rm -p 127.0.0.1:9324:9324 memsqs -control -queue orders
#
# The image contains a static binary of 15 MB on BusyBox, and runs as the unprivileged user 65534.
# The licence texts of memsqs, Go and the linked modules are in /usr/share/licenses.

FROM golang:1.26-alpine AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags=-s -o /out/memsqs ./cmd/memsqs && mkdir /out/data

# Collect the licence texts of all code in the binary. A module without a LICENSE fails the build.
RUN set -e; \
	CGO_ENABLED=0 go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/memsqs > /out/sources; \
	printf '%s\n' "memsqs $PWD" "go $(go env GOROOT)" >> /out/sources; \
	sort -u /out/sources | while read -r name dir; do \
		mkdir -p "/out/licenses/$name"; \
		cp "$dir"/LICENSE* "/out/licenses/$name"; \
		for file in "$dir"/NOTICE* "$dir"/PATENTS; do \
			if [ -f "$file" ]; then cp "$file" "/out/licenses/$name"; fi; \
		done; \
	done

FROM busybox:1.37
COPY --from=build /out/memsqs /usr/local/bin/memsqs
COPY --from=build /out/licenses /usr/share/licenses

# The server runs as the user nobody. A new volume at /data gets the owner of this folder.
COPY --from=build --chown=65534:65534 /out/data /data
USER 65534:65534
WORKDIR /data

# The port opens after the queues and topics have been created. The retries allow a minute for that;
# with --start-period instead, Docker would wait five seconds before the first check. With -Y off,
# wget ignores the http_proxy that Docker can pass to all containers.
EXPOSE 9324
HEALTHCHECK --interval=2s --timeout=5s --retries=30 \
	CMD ["wget", "-q", "-Y", "off", "-O", "-", "http://127.0.0.1:9324/_memsqs/health"]

# The arguments of the container follow these flags.
ENTRYPOINT ["memsqs", "-addr", ":9324"]
