// Highlights and edits SQL with CodeMirror. It is larger than the rest of the page, so it is loaded
// on first use.

import { h } from "./dom.js";

let library = null;
let loading = null;

/** isLoaded reports whether the library is there. If not, it loads it, and then calls redraw. */
function isLoaded(redraw) {
  loading ??= import("../vendor/editor.js").then((module) => {
    library = module;
    redraw();
  });
  return library !== null;
}

const quoted = (name) => `"${name.replaceAll('"', '""')}"`;

/** selectAll returns a query for the first rows of a view. */
export const selectAll = (view) => `SELECT * FROM ${quoted(view)} LIMIT 100`;

/** selectList names the known columns of a relation, because * would include those that a mirror excludes. */
export const selectList = (columns) => columns.map((c) => quoted(c.name)).join(", ") || "*";

/** highlighted returns SQL with colors, or plain until the library has loaded. */
export function highlighted(text, redraw) {
  if (!isLoaded(redraw)) return text;
  const parts = [];
  library.highlightCode(
    text,
    library.PostgreSQL.language.parser.parse(text),
    library.classHighlighter,
    (token, classes) => parts.push(classes ? h("span", { class: classes }, token) : token),
    () => parts.push("\n"),
  );
  return parts;
}

/**
 * editor draws a field for a query. Its element has the current text in `widget.text()`. That is
 * replaced by data.text whenever data.version changes.
 * @param {{text: string, version: string, catalog: Object, run: Function}} data the catalog is the
 * reply of /views
 */
export function editor(data, redraw) {
  return h("div", { key: "editor", class: "editor", ...(isLoaded(redraw) && { widget, data }) });
}

const widget = {
  mount(el, { text, version, catalog, run }) {
    const { EditorView, PostgreSQL, keymap } = library;
    const views = completions(catalog);
    // CodeMirror would take a dot in a key for the end of a schema's name.
    const schema = Object.fromEntries(views.map((v) => [v.self.label.replaceAll(".", "\\."), v]));
    const submit = () => {
      run(view.state.doc.toString());
      return true;
    };
    // In a document, CodeMirror adds a style element, which the Content Security Policy forbids. In
    // a shadow root, it uses a constructed style sheet.
    const root = el.attachShadow({ mode: "open", delegatesFocus: true });
    const view = new EditorView({
      root,
      parent: root,
      doc: text,
      extensions: [
        keymap.of([
          { key: "Ctrl-Enter", run: submit },
          { key: "Meta-Enter", run: submit },
          { key: "Tab", run: library.acceptCompletion },
          ...library.standardKeymap,
          ...library.historyKeymap,
        ]),
        library.history(),
        library.sql({ dialect: PostgreSQL, schema, upperCaseKeywords: true }),
        PostgreSQL.language.data.of({ autocomplete: (context) => bareColumns(context, views) }),
        library.autocompletion({ icons: false, interactionDelay: 0 }),
        library.syntaxHighlighting(library.classHighlighter),
        library.placeholder("SELECT …"),
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ "aria-label": "Query" }),
        EditorView.theme(theme),
      ],
    });
    return {
      text: () => view.state.doc.toString(),
      update(next) {
        if (next.version !== version && next.text !== this.text()) {
          view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: next.text } });
        }
        version = next.version;
      },
      remove: () => view.destroy(),
    };
  },
};

/** completions returns a completion for each view, with those of its columns as children. */
function completions({ views, need_quotes = [] }) {
  const completion = (name) => ({ label: name, apply: need_quotes.includes(name) ? quoted(name) : name });
  return Object.entries(views).map(([name, columns]) => ({
    self: completion(name),
    children: columns.map((c) => ({ ...completion(c.name), detail: c.type, boost: 1 })),
  }));
}

/**
 * bareColumns completes the columns of the views that the query names, or of all. CodeMirror needs
 * a qualifier.
 */
function bareColumns(context, views) {
  const word = context.matchBefore(/\w*/);
  const isLiteral = context.tokenBefore(["String", "LineComment", "BlockComment", "QuotedIdentifier"]);
  const expectsOther = context.matchBefore(/(\.|\b(from|join)\s+)\w*/i);
  if (isLiteral || expectsOther || (!word.text && !context.explicit)) return null;
  const query = context.state.doc.toString().toLowerCase();
  const named = views.filter((view) => query.includes(view.self.label.toLowerCase()));
  const options = (named.length ? named : views).flatMap((view) => view.children);
  return { from: word.from, options, validFor: /^\w*$/ };
}

// The page's style sheets do not reach into the shadow root, but their variables do.
const theme = {
  "&.cm-focused": { outline: "2px solid var(--accent)" },
  ".cm-scroller": { font: "13px/1.5 var(--monospace)", maxHeight: "50vh" },
  ".cm-content": { minHeight: "110px", caretColor: "var(--ink)" },
  ".cm-placeholder, .tok-comment": { color: "var(--muted)" },
  ".tok-keyword, .tok-typeName": { color: "var(--accent)" },
  ".tok-string": { color: "var(--good)" },
  ".tok-number, .tok-bool": { color: "var(--warn)" },
  ".cm-tooltip": { background: "var(--paper)", border: "1px solid var(--line-strong)" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { background: "var(--accent)", color: "var(--on-color)" },
};
