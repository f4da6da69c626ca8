// A minimal virtual DOM: views build a tree with h(), and render() patches the document. Reused
// elements keep their focus, selection and scroll position.

/**
 * @typedef {{tag: string, props: Object<string, any>, children: Child[]}} Element_ the result of h()
 * @typedef {Element_ | string | number | null | undefined | false | Child[]} Child
 *
 * A widget renders its own DOM, such as a plot. It is mounted once, and updated when its data change.
 * @typedef {{mount: (el: Element, data: any) => {update: (data: any) => void, remove: () => void}}} Widget
 */

const svg = "http://www.w3.org/2000/svg";
const kept = Symbol("props of the element's last description");

/**
 * h describes an element. Of its props, `key` identifies it among its siblings, `class` and attributes
 * are set as such, `style` is an object, `on...` are event handlers, and `widget` with `data` hands the
 * element to a widget. `onmount` is called when the element is first attached. An attribute
 * that is null or false is left out.
 * @returns {Element_}
 */
export function h(tag, props, ...children) {
  return { tag, props: props ?? {}, children };
}

/** render makes children the content of parent. */
export function render(parent, ...children) {
  const wanted = children.flat(Infinity).filter((c) => c !== null && c !== undefined && c !== false && c !== "");
  const byKey = new Map();
  for (const el of parent.childNodes) {
    const key = el[kept]?.key;
    if (key !== undefined) byKey.set(key, el);
  }
  let next = parent.firstChild;
  for (const child of wanted) {
    const key = child.props?.key;
    let el = key === undefined ? next : byKey.get(key);
    if (!el || !fits(el, child)) el = create(child, parent);
    if (el === next) next = next.nextSibling;
    else parent.insertBefore(el, next);
    update(el, child);
  }
  while (next) {
    const after = next.nextSibling;
    release(next);
    next.remove();
    next = after;
  }
}

/** fits reports whether a DOM node can be reused for a virtual node. */
function fits(el, child) {
  if (!child.tag) return el.nodeType === Node.TEXT_NODE;
  return (
    el[kept] !== undefined &&
    el.localName === child.tag &&
    el[kept].key === child.props.key &&
    el[kept].widget === child.props.widget
  );
}

function create(child, parent) {
  if (!child.tag) return document.createTextNode("");
  const inSVG = child.tag === "svg" || (parent.namespaceURI === svg && parent.localName !== "foreignObject");
  const el = inSVG ? document.createElementNS(svg, child.tag) : document.createElement(child.tag);
  el[kept] = { key: child.props.key, widget: child.props.widget, fresh: true };
  return el;
}

function update(el, child) {
  if (!child.tag) {
    const text = String(child);
    if (el.data !== text) el.data = text;
    return;
  }
  const was = el[kept],
    props = child.props;
  for (const name in was) if (!(name in props)) set(el, name, null, was[name]);
  for (const name in props) if (props[name] !== was[name]) set(el, name, props[name], was[name]);
  el[kept] = props;
  if (!props.widget) {
    render(el, child.children);
    if (was.fresh) props.onmount?.(el);
  } else if (!el.widget) {
    el.widget = props.widget.mount(el, props.data);
  } else {
    el.widget.update(props.data);
  }
}

/** set updates a property only if its virtual value changed, which preserves user input. */
function set(el, name, value, was) {
  if (["key", "widget", "data", "fresh", "onmount"].includes(name)) return;
  if (name.startsWith("on")) {
    el[name] = value;
  } else if (name === "style") {
    for (const p in was) if (!value || !(p in value)) el.style.removeProperty(p);
    for (const p in value) if (value[p] !== was?.[p]) el.style.setProperty(p, value[p]);
  } else if (name === "value" || name === "checked" || name === "selected" || name === "open") {
    el[name] = value ?? (name === "value" ? "" : false);
  } else if (value === null || value === undefined || value === false) {
    el.removeAttribute(name);
  } else {
    el.setAttribute(name, value === true ? "" : value);
  }
}

/** release unmounts all widgets in a subtree. */
function release(el) {
  el.widget?.remove();
  for (const child of el.childNodes) release(child);
}
