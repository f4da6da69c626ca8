// The libraries that highlight and edit SQL. The page loads them when it first shows SQL.

export { acceptCompletion, autocompletion } from "@codemirror/autocomplete";
export { history, historyKeymap, standardKeymap } from "@codemirror/commands";
export { PostgreSQL, sql } from "@codemirror/lang-sql";
export { syntaxHighlighting } from "@codemirror/language";
export { EditorView, keymap, placeholder } from "@codemirror/view";
export { classHighlighter, highlightCode } from "@lezer/highlight";
