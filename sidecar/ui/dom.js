// Describes elements as plain objects, and updates the document to match them. Existing elements
// are reused, so focus, selection and scroll positions survive a live update. Strings only ever
// become text nodes or attribute values.

/**
 * `key` identifies an element among its siblings, `style` maps CSS properties to values, and
 * `onclick` and `oninput` are listeners. Everything else is an attribute.
 * @typedef {Record<string, string | number | boolean | null | undefined | Listener | Style>} Props
 * @typedef {(event: Event) => void} Listener
 * @typedef {Record<string, string>} Style
 * @typedef {{ tag: string, props: Props, children: (View | string)[] }} View
 * @typedef {View | string | false | null | undefined | ContentList} Content
 * @typedef {{ readonly [index: number]: Content, length: number, flat: unknown }} ContentList
 */

const SVG_TAGS = new Set(["svg", "path"]);

/** @type {WeakMap<Node, View>} */
const rendered = new WeakMap();

/**
 * Describes an element.
 * @param {string} tag
 * @param {Props} props
 * @param {...Content} content
 * @returns {View}
 */
export function h(tag, props, ...content) {
  return { tag, props, children: flatten(content, []) };
}

/**
 * Makes the children of `parent` match `content`.
 * @param {Element} parent
 * @param {...Content} content
 */
export function render(parent, ...content) {
  const focused = document.activeElement;
  const hadFocus = parent.contains(focused);
  updateChildren(parent, flatten(content, []));
  if (hadFocus && focused !== document.activeElement) {
    // An element loses the focus when it is moved or removed.
    const target = focused?.isConnected ? focused : parent;
    if (target instanceof HTMLElement) target.focus({ preventScroll: true });
  }
}

/**
 * @param {Content} content
 * @param {(View | string)[]} list
 */
function flatten(content, list) {
  if (Array.isArray(content)) {
    for (const item of content) flatten(item, list);
  } else if (content) {
    list.push(/** @type {View | string} */ (content));
  }
  return list;
}

/** Returns a function that identifies siblings: by key, or else by position among their kind. */
function identifier() {
  /** @type {Map<string, number>} */
  const seen = new Map();
  return (/** @type {View | string | undefined} */ view) => {
    const kind = typeof view === "object" ? `${view.tag}:${view.props.key ?? ""}` : "";
    const position = seen.get(kind) ?? 0;
    seen.set(kind, position + 1);
    return `${position}:${kind}`;
  };
}

/**
 * @param {Element} parent
 * @param {(View | string)[]} views
 */
function updateChildren(parent, views) {
  const [oldId, newId] = [identifier(), identifier()];
  /** @type {Map<string, ChildNode>} */
  const unused = new Map();
  for (const node of [...parent.childNodes]) {
    if (node instanceof Text || rendered.has(node)) unused.set(oldId(rendered.get(node)), node);
    else node.remove();
  }
  const nodes = views.map((view) => {
    const id = newId(view);
    const node = unused.get(id) ?? create(view);
    unused.delete(id);
    update(node, view);
    return node;
  });
  for (const node of unused.values()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/** @param {View | string} view */
function create(view) {
  if (typeof view === "string") return document.createTextNode(view);
  return SVG_TAGS.has(view.tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", view.tag)
    : document.createElement(view.tag);
}

/**
 * @param {ChildNode} node
 * @param {View | string} view
 */
function update(node, view) {
  if (typeof view === "string") {
    if (node.nodeValue !== view) node.nodeValue = view;
    return;
  }
  const old = rendered.get(node);
  if (old === view) return;
  const element = /** @type {HTMLElement} */ (node);
  rendered.set(node, view);
  // Children come first, because the value of a <select> needs its options.
  updateChildren(element, view.children);
  for (const name of Object.keys({ ...old?.props, ...view.props })) {
    const [before, after] = [old?.props[name], view.props[name]];
    if (name !== "key" && before !== after) setProp(element, name, before, after);
  }
}

/**
 * @param {HTMLElement} element
 * @param {string} name
 * @param {Props[string]} before
 * @param {Props[string]} after
 */
function setProp(element, name, before, after) {
  if (name.startsWith("on")) {
    if (typeof before === "function") element.removeEventListener(name.slice(2), before);
    if (typeof after === "function") element.addEventListener(name.slice(2), after);
  } else if (name === "style") {
    const style = /** @type {Style} */ (after ?? {});
    for (const property of Object.keys({ .../** @type {Style} */ (before), ...style })) {
      element.style.setProperty(property, style[property] ?? "");
    }
  } else if (name === "value" && element.matches("input, select")) {
    const field = /** @type {HTMLInputElement} */ (element);
    if (field.value !== after) field.value = String(after ?? "");
  } else if (after === undefined || after === null || after === false) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, String(after));
  }
}
