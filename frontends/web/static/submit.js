// Sends the page's form, or follows its link, at once. Without scripts, the person presses its button.
const link = document.querySelector("a[data-follow]");
if (link) location.replace(link.href);
else document.querySelector("form[data-submit]").submit();
