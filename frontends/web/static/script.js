// What a browser does better by a script. Everything but passkeys works without it.
const language = document.documentElement.lang;

// Base64url, in which the server writes and reads the binary fields of WebAuthn.
const fromBase64 = text => Uint8Array.from(atob(text.replace(/-/g, "+").replace(/_/g, "/")), each => each.charCodeAt(0));
const toBase64 = data => btoa(Array.from(new Uint8Array(data), each => String.fromCharCode(each)).join(""))
  .replace(/[+/=]/g, each => ({"+": "-", "/": "_"})[each] ?? "");

// Passkeys: the form appears, and sends the browser's answer. The browser's own conversions from and to JSON are not
// used: Safari lacks them before 18.4, and toJSON throws on the credentials that password managers' extensions return.
const withId = each => ({...each, id: fromBase64(each.id)});
const use = {
  async get({challenge, allowCredentials = [], ...rest}, how = {}) {
    const publicKey = {...rest, challenge: fromBase64(challenge), allowCredentials: allowCredentials.map(withId)};
    const credential = await navigator.credentials.get({publicKey, ...how});
    return asJson(credential, ["clientDataJSON", "authenticatorData", "signature", "userHandle"]);
  },
  async create({challenge, user, excludeCredentials = [], ...rest}) {
    const publicKey = {
      ...rest, challenge: fromBase64(challenge), user: withId(user), excludeCredentials: excludeCredentials.map(withId)};
    return asJson(await navigator.credentials.create({publicKey}), ["clientDataJSON", "attestationObject"]);
  },
};

function asJson(credential, names) {
  const id = toBase64(credential.rawId);
  const fields = names.map(name => [name, toBase64(credential.response[name] ?? [])]).filter(([, value]) => value);
  return {id, rawId: id, type: "public-key", authenticatorAttachment: attachmentOf(credential),
    response: Object.fromEntries(fields), clientExtensionResults: {}};
}

function attachmentOf(credential) {
  try {
    return credential.authenticatorAttachment ?? undefined;
  } catch {
    return undefined; // the credential comes from an extension
  }
}

// The forms appear only after all scripts have run, because a page's own script may supply a form's options.
if (window.PublicKeyCredential) addEventListener("DOMContentLoaded", offerPasskeys);

function offerPasskeys() {
  for (const text of document.querySelectorAll("[data-without-passkeys]")) text.hidden = true;
  for (const form of document.querySelectorAll("form[data-passkey]")) {
    form.hidden = false;
    if ("focus" in form.dataset) form.querySelector("button").focus();
    let stopAutofill = autofill(form);
    form.addEventListener("submit", async event => {
      event.preventDefault();
      stopAutofill(); // a browser handles one request at a time
      const button = form.querySelector("button");
      button.disabled = true;
      try {
        const options = await optionsOf(form);
        form.passkey.value = JSON.stringify(await use[form.dataset.passkey](options));
        form.submit();
      } catch (error) {
        say(form, error.name === "InvalidStateError" && form.dataset.known || form.dataset.failed);
        button.disabled = false;
        stopAutofill = autofill(form);
      }
    });
    if ("start" in form.dataset) form.querySelector("button").click(); // the user has just chosen this method
  }
}

// Offers passkeys in the suggestions of the field for the user name. Returns a function that ends the offer.
function autofill(form) {
  if (!("autofill" in form.dataset)) return () => {};
  let waiting;
  async function offer() {
    waiting?.abort();
    const {signal} = waiting = new AbortController();
    try {
      if (!await PublicKeyCredential.isConditionalMediationAvailable?.()) return;
      form.passkey.value = JSON.stringify(await use.get(await optionsOf(form), {mediation: "conditional", signal}));
      form.submit();
    } catch {
      // the button and the password still work
    }
  }
  offer();
  const renewal = setInterval(offer, 4 * 60 * 1000); // a challenge is valid for five minutes
  return () => {
    clearInterval(renewal);
    waiting.abort();
  };
}

async function optionsOf(form) {
  if (form.passkeyOptions) return form.passkeyOptions(); // set by the page's own script
  return (await fetch(form.action, {headers: {accept: "application/json"}})).json();
}

function say(form, text) {
  let note = form.querySelector("[role=alert]");
  if (!note) {
    note = document.createElement("p");
    note.className = "note wrong";
    note.setAttribute("role", "alert");
    form.append(note);
  }
  note.textContent = text;
}

// Times in the person's own time zone.
for (const time of document.querySelectorAll("time:not([data-local])")) {
  const dateStyle = "today" in time.dataset ? undefined : "medium";
  time.textContent = new Date(time.dateTime).toLocaleString(language, {dateStyle, timeStyle: "short"});
}

// Switching the language keeps what was typed, except for passwords and codes.
const keptFields = () => [...document.querySelectorAll(
  "main :is(input:not([type=hidden], [type=password], [type=file], .code), textarea, select)[name]")];
const stateOf = field => ["checkbox", "radio"].includes(field.type) ? "checked" : "value";
const keyOf = field => `${field.name} ${field.type === "radio" ? field.value : ""}`;
const isEdited = field => field.options ? field.selectedIndex !== Math.max(0, [...field.options].findIndex(it => it.defaultSelected))
  : field.checked !== field.defaultChecked || field.value !== field.defaultValue && stateOf(field) === "value";
for (const link of document.querySelectorAll("nav.languages a")) {
  link.addEventListener("click", () => {
    const edited = keptFields().filter(isEdited).map(field => [keyOf(field), field[stateOf(field)]]);
    sessionStorage.entries = JSON.stringify({page: location.pathname, edited});
  });
}
try {
  const {page, edited} = JSON.parse(sessionStorage.entries ?? "{}"), values = new Map(page === location.pathname ? edited : []);
  sessionStorage.removeItem("entries");
  for (const field of keptFields()) if (values.has(keyOf(field))) field[stateOf(field)] = values.get(keyOf(field));
} catch {
  // this window has no storage
}

// A page that waits for a call goes on by itself.
document.querySelector("form[data-waits]")?.submit();

for (const button of navigator.clipboard ? document.querySelectorAll("[data-copy]") : []) {
  button.hidden = false;
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(button.dataset.copy);
    button.textContent = button.dataset.done;
  });
}

for (const button of document.querySelectorAll("[data-print]")) {
  button.hidden = false;
  button.addEventListener("click", () => print());
}
