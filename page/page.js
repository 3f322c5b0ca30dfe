"use strict";

// Without this, reloading the page after an action would repeat the action.
history.replaceState(null, "", location.href);

const pause = document.getElementById("pause");
pause.hidden = false;
pause.addEventListener("click", () => {
  const paused = pause.getAttribute("aria-pressed") !== "true";
  pause.setAttribute("aria-pressed", paused);
  pause.textContent = paused ? "Paused" : "Live";
});

// Times are shown in the time zone of the reader.
function localize(root) {
  for (const time of root.querySelectorAll("time")) {
    const date = new Date(time.dateTime);
    time.title = time.dateTime;
    const sameDay = date.toDateString() === new Date().toDateString();
    time.textContent = (sameDay ? "" : date.toLocaleDateString() + " ") +
      date.toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23", fractionalSecondDigits: 3 });
  }
}
localize(document);

// An update would undo what the reader has opened, selected or chosen.
const inUse = "details[open], input:checked, option:checked:not(:first-child), select:focus, :is(input, button, summary, pre):focus-visible";

// update replaces the parts of the page that change by themselves.
async function update() {
  const response = await fetch(location.href, { headers: { "Memsqs-Refresh": "1" }, signal: AbortSignal.timeout(60_000) });
  if (!response.ok) throw new Error(response.statusText);
  const latest = new DOMParser().parseFromString(await response.text(), "text/html");
  if (!getSelection().isCollapsed) return; // the reader is about to copy something
  for (const part of document.querySelectorAll("[data-live]")) {
    const next = latest.getElementById(part.id);
    if (!next || part.querySelector(inUse)) continue;
    localize(next);
    if (next.innerHTML === part.innerHTML) continue;
    const focused = part.contains(document.activeElement) && document.activeElement.getAttribute("href");
    part.replaceChildren(...next.childNodes);
    if (focused) part.querySelector(`[href="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
  }
}

async function run() {
  const start = performance.now();
  if (!document.hidden && pause.getAttribute("aria-pressed") !== "true") {
    try {
      await update();
      pause.textContent = "Live";
    } catch {
      pause.textContent = "No answer";
      const calm = document.querySelector(".calm");
      if (calm) Object.assign(calm, { className: "", textContent: "The program does not answer" });
    }
  }
  setTimeout(run, Math.max(2000, 10 * (performance.now() - start))); // a slow answer means much work for the program
}
setTimeout(run, 2000);

document.addEventListener("change", ({ target }) => {
  const all = document.getElementById("all");
  const boxes = [...document.querySelectorAll("[name=id]")];
  if (target === all) for (const box of boxes) box.checked = all.checked;
  else if (all) all.checked = boxes.every((box) => box.checked);
});

// The confirmation of "Delete selected…" says how many messages are selected.
for (const type of ["change", "click"]) {
  document.addEventListener(type, () => {
    const note = document.getElementById("selected");
    if (note) note.textContent = `You have selected ${document.querySelectorAll("[name=id]:checked").length}.`;
  });
}

document.addEventListener("keydown", (event) => {
  const menu = document.querySelector("details[open]");
  if (event.key === "Escape" && menu) {
    menu.open = false;
    menu.querySelector("summary").focus();
  }
  if (event.key === "/" && !event.target.closest("input, textarea, select")) {
    const search = document.querySelector("[type=search]");
    if (search) {
      event.preventDefault();
      search.focus();
    }
  }
});
