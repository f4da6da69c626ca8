// A window onto a graph, which the user can pan and zoom.

import { select, zoom, zoomIdentity } from "../vendor/drawing.js";
import { h, render } from "./dom.js";

export const readable = 0.75; // the smallest zoom at which the text can still be read
const margin = 12; // pixels
const step = 1.4; // zoom factor of one click

/**
 * viewport draws content of a fixed size. The position is reset whenever size is another object. If
 * the content is too large to be read as a whole, the window starts at the point size.start, or
 * else at the top left.
 * @param {{width: number, height: number, down: boolean, start?: {x: number, y: number}}} size
 */
export function viewport(size, content) {
  return h("div", { key: "viewport", class: "viewport", widget, data: { size, content } });
}

const widget = {
  mount(el, data) {
    const button = (label, text, onclick) => h("button", { type: "button", "aria-label": label, onclick }, text);
    render(
      el,
      h("div", { class: "pane" }, h("div", { class: "graph" })),
      h(
        "div",
        { class: "zoom choice" },
        button("Zoom out", "−", () => behavior.scaleBy(selection, 1 / step)),
        button("Zoom in", "+", () => behavior.scaleBy(selection, step)),
        button("Fit the whole graph", "Fit", () => place(0)),
      ),
    );
    const pane = el.firstChild;
    const canvas = pane.firstChild;
    const selection = select(pane);
    const behavior = zoom()
      .scaleExtent([0.02, 2])
      .clickDistance(4)
      // The plain wheel scrolls the page. Browsers report a pinch as Ctrl and the wheel.
      .filter((event) => (event.type === "wheel" ? event.ctrlKey || event.metaKey : !event.button))
      .wheelDelta((event) => -Math.max(-30, Math.min(30, event.deltaY)) / 80)
      .on("zoom", ({ transform: t }) => (canvas.style.transform = `translate(${t.x}px, ${t.y}px) scale(${t.k})`));
    selection.call(behavior).on("dblclick.zoom", null);

    let size = null;
    function place(smallest) {
      const width = pane.clientWidth;
      // A tall graph may scroll with the page, except on a phone, where it would catch every swipe.
      const tallest = Math.max(320, (size.down && width >= 600 ? 2 : 0.68) * innerHeight);
      const fitting = Math.min(1, (width - 2 * margin) / size.width, (tallest - 2 * margin) / size.height);
      const height = Math.min(tallest, size.height * Math.max(readable, fitting) + 2 * margin);
      const k = Math.max(smallest, fitting);
      const x = offset(width, k * size.width, k * (size.start?.x ?? 0));
      const y = offset(height, k * size.height, k * (size.start?.y ?? 0));
      pane.style.height = `${height}px`;
      behavior.transform(selection, zoomIdentity.translate(x, y).scale(k));
    }

    // The pane does not scroll, so the browser cannot reveal a box that the Tab key or a link has
    // reached.
    function reveal(target) {
      const box = target.getBoundingClientRect();
      const visible = pane.getBoundingClientRect();
      const fitsAcross = box.left >= visible.left && box.right <= visible.right;
      const fitsDown = box.top >= visible.top && box.bottom <= visible.bottom;
      if (fitsAcross && fitsDown) return;
      behavior.translateTo(selection, target.offsetLeft + target.offsetWidth / 2, target.offsetTop);
    }
    pane.addEventListener("focusin", ({ target }) => target.matches(":focus-visible") && reveal(target));

    let revealed = null;
    function update(next) {
      render(canvas, next.content);
      if (next.size !== size) {
        size = next.size;
        place(readable);
      }
      const selected = canvas.querySelector(".operator[aria-expanded=true]");
      if (selected && selected !== revealed) reveal(selected);
      revealed = selected;
    }
    update(data);
    return { update, remove: () => selection.on(".zoom", null) };
  },
};

/**
 * offset centers content that fits. Otherwise it moves a point as close to the middle as the
 * content's ends allow.
 */
function offset(available, length, point) {
  if (length <= available - margin) return (available - length) / 2;
  return Math.max(available - margin - length, Math.min(margin, available / 2 - point));
}

/** placed returns the style of a box in a graph. */
export const placed = (p) => ({ left: `${p.x}px`, top: `${p.y}px`, width: `${p.width}px`, height: `${p.height}px` });

/** arrows draws the edges of a layout. isMarked selects those to emphasize. */
export function arrows({ width, height, edges }, isMarked = () => false) {
  const marker = { id: "arrow", viewBox: "0 0 8 8", refX: 7, refY: 4, markerWidth: 6, markerHeight: 6, orient: "auto" };
  return h(
    "svg",
    { key: "edges", width, height, "aria-hidden": "true" },
    h("defs", null, h("marker", marker, h("path", { d: "M0,0L8,4L0,8z" }))),
    edges.map((e) =>
      h("path", { class: isMarked(e) ? "edge marked" : "edge", d: e.path, "marker-end": "url(#arrow)" }),
    ),
  );
}
