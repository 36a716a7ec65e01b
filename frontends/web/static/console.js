// What the console does better by a script. Everything works without it.

// The server writes times in this zone from the next page on.
const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
if (zone) document.cookie = `__Host-zone=${zone}; Path=/; Max-Age=31536000; Secure; SameSite=Lax`;

// A press of "/" leads to the search, as in many programs.
document.addEventListener("keydown", event => {
  const find = document.querySelector("input[type=search]");
  if (event.key !== "/" || !find || event.target.closest("input, select, textarea")) return;
  event.preventDefault();
  find.select();
});

// On a phone, the filters would fill the first screen.
const narrow = matchMedia("(max-width: 40rem)");
narrow.onchange = () => document.querySelector("details.filters")?.toggleAttribute("open", !narrow.matches);
narrow.onchange();

// After a refused form, the first field to correct has the focus.
document.querySelector("[aria-invalid=true]")?.focus();

// A file that is too large is refused at its field, before it is sent. A file with `data-into` fills that text field.
for (const field of document.querySelectorAll("input[data-bytes-max]")) {
  field.closest("[hidden]")?.removeAttribute("hidden");
  field.addEventListener("change", async () => {
    const [file] = field.files;
    const fits = !file || file.size <= field.dataset.bytesMax;
    field.setCustomValidity(fits ? "" : field.dataset.tooLarge);
    if (!fits) {
      field.reportValidity();
      field.value = "";
      field.addEventListener("blur", () => field.setCustomValidity(""), {once: true});
    } else if (file && field.dataset.into) {
      document.getElementById(field.dataset.into).value = await file.text();
    }
  });
}

// A part of the page that refreshes automatically, unless the user is reading or using it.
const live = document.querySelector("[data-live]");
const pause = document.querySelector("[data-pause]");
let paused = false;
if (pause) {
  pause.hidden = false;
  pause.addEventListener("click", () => {
    paused = !paused;
    [pause.textContent, pause.dataset.pause] = [pause.dataset.pause, pause.textContent];
  });
}

async function renew() {
  const selected = document.getSelection();
  const used = live.contains(document.activeElement) || live.querySelector("details[open]")
    || (!selected.isCollapsed && live.contains(selected.anchorNode));
  if (paused || used || document.hidden || !live.dataset.live) return;
  const answer = await fetch(live.dataset.from ?? location, {headers: {"x-unattended": "1"}}).catch(() => null);
  if (!answer?.ok) return;
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  const fresh = live.id ? page.getElementById(live.id) : page.querySelector("[data-live]");
  if (!fresh) return location.reload(); // signed out
  if (fresh.innerHTML !== live.innerHTML) live.replaceChildren(...fresh.childNodes);
  if (!fresh.dataset.live) delete live.dataset.live; // it has reached its final state
}
if (live) setInterval(renew, live.dataset.live * 1000);
