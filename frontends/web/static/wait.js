// Asks for the end of a call. Without scripts, the page loads itself again instead.
const address = document.querySelector("script[data-wait]").dataset.wait;
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// A button ends the challenge too. Following that end would cancel the button's own navigation.
let isLeaving = false;
addEventListener("submit", () => isLeaving = true);

async function wait() {
  for (;;) {
    // A redirect leads to the application, which a script may not fetch.
    const status = await fetch(address, {redirect: "manual"}).then((answer) => answer.status || 303, () => 0);
    if (isLeaving) return;
    if (status === 202) continue; // the phone still rings
    if (status && status < 500) return location.replace(address);
    await pause(1000);
  }
}
wait();
