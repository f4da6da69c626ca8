// Draws the hash space of a stage as lines of cells, from the first partition to the last. A canvas, because a
// stage may have thousands of partitions.

/**
 * @typedef {{
 *   partition: number, partitions: number, fill: string, hatched?: boolean, label?: string,
 * }} Cell adjacent partitions that are stored together; fill is a colour
 * @typedef {{cells: Cell[], selected: number, onselect: (index: number) => void}} StripData indexes are into cells
 */

const gap = 2; // pixels between two lines

/** strip is a widget that draws StripData. @type {import("./dom.js").Widget} */
export const strip = {
  mount(el, data) {
    const canvas = document.createElement("canvas");
    el.append(canvas);
    let shown = data,
      grid = null;
    const draw = () => (grid = paint(canvas, el.clientWidth, shown));
    const resized = new ResizeObserver(draw);
    resized.observe(el);
    const dark = matchMedia("(prefers-color-scheme: dark)");
    dark.addEventListener("change", draw);
    const select = (i) => i !== shown.selected && shown.onselect(i);
    canvas.onpointermove = (event) => select(grid.at(event.offsetX, event.offsetY));
    canvas.onpointerleave = () => select(-1);
    el.onkeydown = (event) => {
      const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
      if (!step) return;
      event.preventDefault();
      select(Math.min(shown.cells.length - 1, Math.max(0, shown.selected + step)));
    };
    return {
      update(next) {
        shown = next;
        draw();
      },
      remove() {
        resized.disconnect();
        dark.removeEventListener("change", draw);
      },
    };
  },
};

/** shape returns how many partitions fit in a line, and how high lines are. */
function shape(total, width) {
  let perLine = total;
  while (perLine > 64 && width / perLine < 4 && total / perLine < 32) perLine = Math.ceil(perLine / 2);
  const lines = Math.ceil(total / perLine);
  return { perLine, lines, height: lines === 1 ? 44 : Math.max(10, Math.min(26, Math.floor(320 / lines))) };
}

function paint(canvas, width, { cells, selected }) {
  const last = cells.at(-1),
    total = last.partition + last.partitions;
  const { perLine, lines, height } = shape(total, width);
  const scale = devicePixelRatio,
    css = getComputedStyle(canvas);
  const full = lines * (height + gap) - gap;
  canvas.width = width * scale;
  canvas.height = full * scale;
  canvas.style.height = `${full}px`;
  const ctx = canvas.getContext("2d");
  ctx.scale(scale, scale);
  ctx.font = `600 11px ${css.fontFamily}`;
  ctx.textBaseline = "middle";
  const unit = width / perLine,
    ink = css.getPropertyValue("--ink"),
    ground = css.getPropertyValue("--paper");
  const pieces = (cell, use) => {
    // a cell may continue on the next line
    for (let from = cell.partition, end = from + cell.partitions; from < end;) {
      const line = Math.floor(from / perLine),
        to = Math.min(end, (line + 1) * perLine);
      use((from - line * perLine) * unit, line * (height + gap), (to - from) * unit);
      from = to;
    }
  };
  cells.forEach((cell) =>
    pieces(cell, (x, y, w) => {
      ctx.fillStyle = cell.fill;
      ctx.fillRect(x, y, unit > 12 ? w - 1 : w + 0.3, height);
      if (cell.hatched) hatch(ctx, x, y, w, height, ground);
    }),
  );
  ctx.fillStyle = ink;
  for (const { x, y, w, label } of runs(cells, pieces)) {
    if (label && ctx.measureText(label).width + 8 < w && height >= 14) ctx.fillText(label, x + 5, y + height / 2 + 0.5);
  }
  if (cells[selected]) {
    ctx.strokeStyle = ink;
    ctx.lineWidth = 2;
    pieces(cells[selected], (x, y, w) => ctx.strokeRect(x - 1, y + 1, Math.max(w, 3) + 1, height - 2));
  }
  return {
    at(x, y) {
      const partition = Math.floor(y / (height + gap)) * perLine + Math.floor(x / unit);
      return cells.findLastIndex((c) => c.partition <= partition);
    },
  };
}

/** runs joins the adjacent pieces of a line that have the same label. */
function runs(cells, pieces) {
  const found = [];
  for (const { label, ...cell } of cells) {
    pieces(cell, (x, y, w) => {
      const last = found.at(-1);
      if (last && last.label === label && last.y === y) last.w = x + w - last.x;
      else found.push({ x, y, w, label });
    });
  }
  return found;
}

function hatch(ctx, x, y, w, height, color) {
  ctx.save();
  ctx.beginPath();
  ctx.rect(x, y, w, height);
  ctx.clip();
  ctx.strokeStyle = color;
  ctx.lineWidth = 1.5;
  ctx.beginPath();
  for (let d = x - height - (x % 6); d < x + w; d += 6) {
    ctx.moveTo(d, y + height);
    ctx.lineTo(d + height, y);
  }
  ctx.stroke();
  ctx.restore();
}
