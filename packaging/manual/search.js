// Adapts the theme's search worker. hooks.py puts the worker's source before this file, as SEARCH_WORKER.
window.Worker = class extends Worker {
  // A page from file:// may not start a worker from a file, but it may start one from a string.
  constructor(url) {
    super(location.protocol === "file:" ? URL.createObjectURL(new Blob([SEARCH_WORKER])) : url);
  }

  // The theme searches for each word as a prefix, so the "a" of "add a VPN" would match "ASA" and "AnyConnect".
  postMessage(message) {
    if (typeof message.data === "string") {
      const filler = /^(a|an|and|are|at|by|can|do|does|for|from|how|i|in|is|it|my|of|on|or|the|to|what|with)$/i;
      const words = message.data.split(/\s+/).filter((word) => !filler.test(word));
      message = { ...message, data: words.join(" ").trim() || message.data };
    }
    super.postMessage(message);
  }
};
