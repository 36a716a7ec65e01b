// Keeps the demo's panels up to date, and posts their forms without leaving the page.
"use strict";

const title = document.title;
const shown = {};
let sending = Promise.resolve();

function show(id, html) {
  if (shown[id] === html) return;
  const panel = document.getElementById(id);
  const focused = panel.contains(document.activeElement) && document.activeElement.id;
  const said = () => panel.querySelector("[data-announce]")?.textContent;
  const before = said();
  panel.innerHTML = shown[id] = html;
  if (focused) panel.querySelector("button:not(:disabled), a")?.focus(); // in case the same control is gone
  if (focused) document.getElementById(focused)?.focus();
  if (said() && said() !== before) document.getElementById("announcement").textContent = said();
}

async function refresh() {
  try {
    const { top, bottom } = document.getElementById("program").getBoundingClientRect();
    const path = !document.hidden && bottom > 0 && top < innerHeight ? "/panels?chart" : "/panels";
    const panels = await (await fetch(path, { signal: AbortSignal.timeout(10_000) })).json();
    for (const [id, html] of Object.entries(panels)) show(id, html);
    document.title = document.querySelector(".ringing") ? "☎ Incoming call" : title;
    document.getElementById("stopped").hidden = true;
  } catch {
    document.getElementById("stopped").hidden = false;
    document.title = "The demo has stopped";
  }
}

// The browser refuses this request until the user has accepted the certificate.
function probe() {
  const note = document.getElementById("certificate");
  fetch(note.dataset.probe, { mode: "no-cors" }).then(() => (note.hidden = true), () => (note.hidden = false));
}

document.addEventListener("submit", (event) => {
  if (!event.target.closest("#phone, #nodes, #operations, #pause")) return;
  event.preventDefault();
  const { action } = event.target;
  const body = new URLSearchParams(new FormData(event.target, event.submitter));
  // One after the other, so that keys arrive in the order in which they were pressed.
  sending = sending.then(() => fetch(action, { method: "POST", body, redirect: "manual" })).then(refresh, refresh);
});
document.addEventListener("visibilitychange", () => {
  refresh();
  probe();
});
setInterval(refresh, 700);
refresh();
probe();
