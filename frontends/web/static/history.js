// Replaces this page's entry in the history, so that neither Back nor Reload sends a form again.
history.replaceState(null, "", document.currentScript.dataset.url);
