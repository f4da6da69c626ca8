"""Adapts the pages in docs, which are written for GitHub, to MkDocs.

The navigation comes from the headings and lists of docs/README.md. A file or folder outside of docs
to which a page links becomes a page under source/, so the site works without the repository.
The search ranks a page by its section of the navigation, and omits the decision records.
"""

import logging
import os
import re
from pathlib import Path

from mkdocs.structure.files import File, InclusionLevel

HERE = Path(__file__).resolve().parent
DOCS = HERE.parent
ROOT = DOCS.parent
IMAGES = {".png", ".svg", ".jpg", ".gif"}

# The factor on the search score of a page, by its heading in docs/README.md. Other pages have 1.
SEARCH_BOOSTS = {
    "Get started": 10,
    "Write a job": 10,
    "Query the results": 10,
    "Operate a job": 10,
    "Connectors": 10,
    "Internals": 0.1,
}

INDEX_LINE = re.compile(r"^(?:## (.+)|- \[(.+?)\]\(([^()#:]+)\))", re.M)
FENCE = re.compile(r"(^ *```.*?^ *```)", re.M | re.S)
# The first alternative skips code spans.
LINK = re.compile(r'`[^`\n]*`|(\]\(|\bsrc=")([^()#:\s"]+)(?=[#)"])')

log = logging.getLogger("mkdocs.hooks")


def uri(path):
    """Returns the name under which MkDocs knows a file or folder of the repository."""
    if path.is_dir() and (path / "README.md").exists():
        path = path / "README.md"
    if path.is_file() and path.is_relative_to(DOCS):
        return path.relative_to(DOCS).as_posix()
    name = "source/" + re.sub(r"(^|/)\.", r"\1dot-", path.relative_to(ROOT).as_posix())
    return name if path.suffix in IMAGES | {".md"} else name + ".md"


def on_config(config):
    """Makes a section of each heading, with the pages that it lists."""
    index = (DOCS / "README.md").read_text()
    config.nav = section = [{"Home": "README.md"}]
    for heading, title, target in INDEX_LINE.findall(index):
        if heading:
            section = []
            config.nav.append({heading: section})
        else:
            section.append({title.replace("`", ""): entry((DOCS / target).resolve(), index)})
    for heading in SEARCH_BOOSTS.keys() - {title for item in config.nav for title in item}:
        log.warning("the search ranks the section %r, which docs/README.md does not have", heading)


def entry(path, index):
    """Returns the page for a link. The README of a folder brings along the pages that the index omits."""
    if path.name != "README.md" or not path.parent.parent.is_relative_to(DOCS):
        return uri(path)
    others = [uri(page) for page in sorted(path.parent.glob("*.md")) if f"({uri(page)})" not in index]
    return [{"Overview": uri(path)}, *others]


def on_files(files, config):
    files.append(File.generated(config, "site.css", abs_src_path=str(HERE / "site.css")))
    pending = [(file, Path(file.abs_src_path)) for file in files.documentation_pages()]
    while pending:
        file, path = pending.pop()

        def relink(match):
            if not match[1]:
                return match[0]
            target = (path.parent / match[2]).resolve()
            if not target.exists():
                log.warning("%s links to %s, which does not exist", path.relative_to(ROOT), match[2])
                return match[0]
            if uri(target) not in files.src_uris:
                added = source_file(config, target)
                files.append(added)
                if target.suffix == ".md" or (target / "README.md").exists():
                    pending.append((added, target / "README.md" if target.is_dir() else target))
            if match[1] == "](":
                return match[1] + os.path.relpath(uri(target), os.path.dirname(file.src_uri) or ".")
            return match[1] + files.src_uris[uri(target)].url_relative_to(file)  # MkDocs leaves HTML alone

        parts = FENCE.split(path.read_text())
        parts[::2] = [unescape_pipes(LINK.sub(relink, prose)) for prose in parts[::2]]
        parts[1::2] = [re.sub(r"^( *```\w+) (.+)", r'\1 title="\2"', block) for block in parts[1::2]]
        file.content_string = "".join(parts)
        file.generated_by = file.generated_by or "hooks.py"


def on_page_markdown(markdown, page, config, files):
    """Sets the search options of a page. As front matter, GitHub would show them."""
    if page.file.src_uri.startswith("internals/adr/"):
        page.meta["search"] = {"exclude": True}
    elif page.ancestors and page.ancestors[-1].title in SEARCH_BOOSTS:
        page.meta["search"] = {"boost": SEARCH_BOOSTS[page.ancestors[-1].title]}
    return markdown


def source_file(config, path):
    """Returns the page that shows a file, or the files of a folder."""
    name, inclusion = uri(path), InclusionLevel.NOT_IN_NAV
    if path.suffix in IMAGES:
        return File.generated(config, name, abs_src_path=str(path), inclusion=inclusion)
    text = f"---\nsearch: {{exclude: true}}\n---\n# {path.relative_to(ROOT)}\n"
    for file in sorted(path.iterdir()) if path.is_dir() else [path]:
        if path.is_dir():
            text += f"\n## {file.name}\n"
        if file.is_file() and b"\0" not in file.read_bytes():
            text += f"\n`````{file.suffix[1:]}\n{file.read_text(errors='replace').rstrip()}\n`````\n"
    return File.generated(config, name, content=text, inclusion=inclusion)


def unescape_pipes(prose):
    """GitHub needs a backslash before a pipe in a table's code span. Python-Markdown would show it."""
    def row(match):
        return re.sub(r"`[^`]*`", lambda span: span[0].replace("\\|", "|"), match[0])

    return re.sub(r"^\|.*", row, prose, flags=re.M)
