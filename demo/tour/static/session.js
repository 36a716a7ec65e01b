// Shows at once that a sample application's session has ended.
"use strict";

setInterval(async () => {
  if ((await fetch(location.href)).status === 403) location.reload();
}, 1000);
