// Shows at once that a sample application's session has ended.
"use strict";

let isLeaving = false; // a reload would interrupt the sign-out
addEventListener("submit", () => (isLeaving = true));
setInterval(async () => {
  if ((await fetch(location.href)).status === 403 && !isLeaving) location.reload();
}, 1000);
