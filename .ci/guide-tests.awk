# Prints the file and the name of each test that reads a Markdown page, itself or through a helper.
# The arguments are the test files of one package.
#
# docs/checking.md does not count. Its tests check the verdicts of CheckConsumer, and look up only
# the names of the scenarios there, which are a promise too.

/^func / {
	name = $2
	sub(/[[(].*/, "", name) # leaves nothing for a method
	file[name] = FILENAME
}
name != "" { body[name] = body[name] "\n" $0 }
/^}|^func .*}$/ { name = "" }

END {
	for (f in body) {
		gsub(/checking\.md"/, "", body[f])
		if (body[f] ~ /\.md"/) reads[f]
	}
	do {
		found = 0
		for (f in body) {
			if (f in reads) continue
			for (helper in reads) if (body[f] ~ "[^A-Za-z0-9_.]" helper "[(]") found = f
		}
		if (found) reads[found]
	} while (found)
	for (f in reads) if (f ~ /^Test/) print file[f], f
}
