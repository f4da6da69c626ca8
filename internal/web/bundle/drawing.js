// The libraries that every page needs: plots, graph layout, and zooming.

import "uplot/dist/uPlot.min.css";

export { default as uPlot } from "uplot";
export { Graph, layout } from "@dagrejs/dagre";
export { select } from "d3-selection";
export { zoom, zoomIdentity } from "d3-zoom";
