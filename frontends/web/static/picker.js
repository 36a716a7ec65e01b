// Offers a list to choose from in each field with data-pick="KIND"; console/choices.py has the kinds. An input takes one
// value, and a text area several. Names can still be typed, and the form sends the same fields as without this script.
{
  const texts = document.currentScript.dataset;
  const made = (tag, properties) => Object.assign(document.createElement(tag), properties);

  // Puts an input and a list of the chosen values in place of a text area, which stays in the form.
  const several = area => {
    const input = made("input", {id: area.id, spellcheck: false, autocapitalize: "none"});
    const chips = made("ul", {className: "chips"}), required = area.required;
    const lines = text => text.split("\n").map(each => each.trim()).filter(Boolean);
    const chosen = new Set(lines(area.value));
    // Text that was typed but not chosen counts too: a rule with an empty condition would match everyone.
    const store = () => { area.value = [...chosen, ...lines(input.value)].join("\n"); };
    const show = () => {
      chips.replaceChildren(...[...chosen].map(value => {
        const chip = made("li"), remove = made("button", {type: "button", textContent: "×", ariaLabel: `${texts.remove}: ${value}`});
        remove.addEventListener("click", () => { chosen.delete(value); show(); input.focus(); });
        chip.append(made("bdi", {textContent: value}), remove);
        return chip;
      }));
      input.required = required && !chosen.size;
      store();
    };
    const take = text => { lines(text).forEach(each => chosen.add(each)); input.value = ""; show(); };
    input.addEventListener("input", store);
    input.addEventListener("paste", event => {
      const text = event.clipboardData.getData("text");
      if (text.includes("\n")) { event.preventDefault(); take(text); }
    });
    for (const name of ["aria-describedby", "aria-invalid"]) {
      if (area.hasAttribute(name)) input.setAttribute(name, area.getAttribute(name));
    }
    area.removeAttribute("id");
    Object.assign(area, {hidden: true, required: false}).before(chips, input);
    show();
    return {input, take, chosen};
  };

  for (const field of document.querySelectorAll("[data-pick]")) {
    const {input, take, chosen} = field.matches("textarea") ? several(field) : {input: field, take: value => { field.value = value; }};
    const box = made("div", {className: "picker"}), popup = made("div"), note = made("p", {role: "status"});
    const list = made("ul", {id: `${input.id}-choices`, role: "listbox", ariaLabel: texts.list});
    Object.assign(input, {role: "combobox", autocomplete: "off", ariaAutoComplete: "list"}).before(box);
    input.setAttribute("aria-controls", list.id);
    popup.append(list, note);
    box.append(input, popup);
    let active, timer, asked = 0;

    const activate = option => {
      if (active) active.ariaSelected = false;
      active = option;
      if (!option) return input.removeAttribute("aria-activedescendant");
      option.ariaSelected = true;
      option.scrollIntoView({block: "nearest"});
      input.setAttribute("aria-activedescendant", option.id);
    };
    const close = () => { asked++; clearTimeout(timer); activate(null); popup.hidden = true; input.ariaExpanded = false; };
    const open = async () => {
      const number = ++asked, query = new URLSearchParams({kind: field.dataset.pick, text: input.value});
      const found = await fetch(`/console/choices?${query}`).then(answer => answer.json()).catch(() => ({choices: [], note: texts.unavailable}));
      if (number !== asked) return;
      activate(null);
      list.replaceChildren(...found.choices.filter(each => !chosen?.has(each.value)).map((each, place) => {
        const option = made("li", {id: `${list.id}-${place}`, role: "option"});
        option.append(made("bdi", {textContent: each.value}), " ", made("bdi", {className: "soft", textContent: each.detail}));
        option.addEventListener("click", () => { take(each.value); close(); });
        return option;
      }));
      note.textContent = found.note;
      popup.hidden = !list.children.length && !found.note;
      input.ariaExpanded = !popup.hidden;
    };

    list.addEventListener("mousedown", event => event.preventDefault()); // the input keeps the focus
    input.addEventListener("click", open);
    input.addEventListener("blur", close);
    input.addEventListener("input", () => { activate(null); clearTimeout(timer); timer = setTimeout(open, 150); });
    input.addEventListener("keydown", event => {
      if (event.isComposing) return;
      if (event.key === "Escape") close();
      else if (event.key === "ArrowDown") popup.hidden ? open() : activate(active?.nextElementSibling ?? list.firstElementChild);
      else if (event.key === "ArrowUp") activate(active?.previousElementSibling);
      else if (event.key === "Enter" && active) active.click();
      else if (event.key === "Enter" && chosen && input.value) { take(input.value); close(); }
      else return;
      event.preventDefault();
    });
    close();
    if (field.autofocus) input.focus();
  }
}
