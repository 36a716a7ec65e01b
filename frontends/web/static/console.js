// What the console does better by a script. Everything works without it.

// The server writes times in this zone from the next page on.
const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
if (zone) document.cookie = `__Host-zone=${zone}; Path=/; Max-Age=31536000; Secure; SameSite=Lax`;

// A press of "/" leads to the search, as in many programs.
document.addEventListener("keydown", event => {
  const find = document.querySelector("input[type=search]");
  const isTyping = event.target === find ? find.value : event.target.closest("input, select, textarea");
  if (event.key !== "/" || !find || isTyping) return;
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

// A click in the timeline of backups picks its time. The form below it does the same by keyboard.
document.addEventListener("click", ({target, clientX}) => {
  const lane = target.closest(".timeline > svg");
  if (!lane) return;
  const {first, last, days} = lane.parentNode.dataset, {left, width} = lane.getBoundingClientRect();
  location.assign(`?days=${days}&at_ms=${Math.round(+first + (last - first) * (clientX - left) / width)}#period`);
});

// A part of the page that refreshes automatically, unless the user is using it. Parts with `data-live-too` follow it.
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

const ANSWER_MS = 15_000, RETRY_MS = 3_000;
const texts = document.currentScript.dataset, warning = document.createElement("p");
let shownAt = new Date(), answeredAt = shownAt, failures = 0, skipped = 0, timer;

function warn(text, since, isSilent) {
  const day = since.toDateString() === new Date().toDateString() ? {} : {dateStyle: "medium"};
  const time = since.toLocaleString(document.documentElement.lang, {...day, timeStyle: "medium", hourCycle: "h23"});
  const said = text.replace("TIME", time);
  if (warning.isConnected && warning.textContent === said) return;
  warning.className = `hindrance outdated${isSilent ? " total" : ""}`;
  warning.setAttribute("role", isSilent ? "alert" : "status");
  warning.textContent = said;
  document.querySelector("main").prepend(warning);
}

function isUsed(part) {
  const selected = document.getSelection();
  return part.querySelector(":focus-visible") || (!selected.isCollapsed && part.contains(selected.anchorNode));
}

function replace(part, fresh) {
  const folds = part.querySelectorAll("details");
  fresh.querySelectorAll("details").forEach((each, place) => each.open = folds[place]?.open ?? each.open);
  if (fresh.innerHTML !== part.innerHTML) part.replaceChildren(...fresh.childNodes);
}

async function renew() {
  const options = {headers: {"x-unattended": "1"}, signal: AbortSignal.timeout(ANSWER_MS)};
  const html = await fetch(live.dataset.from ?? location, options).then(it => it.ok && it.text()).catch(() => null);
  if (!html) return ++failures >= 2 && warn(texts.silent, answeredAt, true);
  [failures, answeredAt] = [0, new Date()];
  const others = [...document.querySelectorAll("[data-live-too]")];
  if (paused || [live, ...others].some(isUsed)) {
    return (++skipped >= 2 || warning.isConnected) && warn(texts.paused, shownAt, false);
  }
  const page = new DOMParser().parseFromString(html, "text/html");
  const fresh = live.id ? page.getElementById(live.id) : page.querySelector("[data-live]");
  // The user was signed out, or the rest of the page no longer fits.
  if (!fresh || fresh.dataset.shape !== live.dataset.shape) return location.reload();
  replace(live, fresh);
  for (const each of others) replace(each, page.getElementById(each.id));
  [skipped, shownAt] = [0, answeredAt];
  warning.remove();
  if (fresh.dataset.live) live.dataset.live = fresh.dataset.live;
  else delete live.dataset.live; // it has reached its final state
}

function renewAfter(delayMs) {
  clearTimeout(timer);
  timer = setTimeout(async () => {
    timer = null;
    if (document.hidden) warn(texts.paused, shownAt, false);
    else await renew();
    if (live.dataset.live) renewAfter(failures ? RETRY_MS : live.dataset.live * 1000);
  }, delayMs);
}

if (live) renewAfter(live.dataset.live * 1000);
document.addEventListener("visibilitychange", () => timer && !document.hidden && renewAfter(0));
