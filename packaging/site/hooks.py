"""MkDocs hooks that build the site from the repository's own layout, so that each link also works on GitHub."""

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File  # type: ignore[import-not-found]

ROOT = Path(__file__).resolve().parents[2]
SOURCE_URL = "https://github.com/oncemq/oncemq/tree/HEAD/"
LINK = re.compile(r"\[([^\]]*)\]\(([^)\s#:]+)(#[^)\s]*)?\)")
OWN_INDEXES = {"Reference": "docs/reference/README.md", "Internals": "docs/internals/README.md"}


def resolve(page: str, target: str) -> str:
    """Returns the path from the repository's root of a link on a page."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), target))


def listed(index: str, text: str) -> list[dict[str, str]]:
    """Returns a navigation entry for each link to a whole page in a part of an index."""
    return [
        {title[0].upper() + title[1:]: resolve(index, target)}
        for title, target, anchor in LINK.findall(text)
        if target.endswith(".md") and not anchor
    ]


def sections() -> dict[str, list[dict[str, str]]]:
    """Returns the navigation, which follows the manual's index. Links outside its lists are left out."""
    index = "docs/README.md"
    found = {"Home": [{"OncemQ": "README.md"}, {"All pages": index}]}
    for part in (ROOT / index).read_text("utf-8").split("\n## ")[1:]:
        heading, _, text = part.partition("\n")
        own_index = OWN_INDEXES.get(heading)
        if own_index:
            found[heading] = [{heading: own_index}, *listed(own_index, (ROOT / own_index).read_text("utf-8"))]
        else:
            found[heading] = listed(index, "\n".join(re.findall(r"(?m)^(?:-|\d\.) .*", text)))
    return found


def on_files(files: Any, config: Any) -> None:
    """Adds everything in docs/, and the other pages that the index lists."""
    navigation = sections()
    config.nav = [{heading: entries} for heading, entries in navigation.items()]
    paths = {path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*")} - {"docs/go.mod"}
    for entries in navigation.values():
        paths.update(path for entry in entries for path in entry.values())
    for path in sorted(paths):
        if (ROOT / path).is_file():
            files.append(File(path, str(ROOT), config.site_dir, config.use_directory_urls))


def on_page_markdown(markdown: str, page: Any, files: Any, **_: Any) -> str:
    """Points links to source files at the repository. A link to nothing stays, so that MkDocs reports it."""
    name: str = page.file.src_uri

    def redirect(link: re.Match[str]) -> str:
        path = resolve(name, link[2])
        if files.get_file_from_path(path) or not (ROOT / path).exists():
            return link[0]
        return f"[{link[1]}]({SOURCE_URL}{path}{link[3] or ''})"

    if name.startswith(("docs/internals/", "docs/format/", "CHANGELOG")):
        page.meta["search"] = {"boost": 0.3}  # users should find the guides first
    if "```mermaid" in markdown:
        markdown += f'\n<script src="{"../" * name.count("/")}mermaid.js"></script>\n'
    # MkDocs needs four spaces before a list inside a numbered item, and GitHub only three.
    markdown = re.sub(r"(?m)^   - ", "    - ", markdown)
    return LINK.sub(redirect, markdown)
