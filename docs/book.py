"""An mdBook preprocessor that moves pages from outside docs/ into the site.

The manual is read in the repository too, so its links are relative paths between files, and
SUMMARY.md names pages such as ../README.md. This gives each page a path inside the site and
rewrites the links to match.
"""

import json
import posixpath
import re
import sys
from collections.abc import Iterable, Iterator
from typing import Any

LINK = re.compile(r"\]\(([^)\s#:]+)(#[^)\s]*)?\)")


def site_path(path: str) -> str:
    """Returns the path in the site of a file, given its path in the repository."""
    return re.sub(r"README\.md$", "index.md", path.removeprefix("docs/"))


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def relink(page: str, content: str, pages: Iterable[str]) -> str:
    """Returns the content of a page with its links adjusted to the site."""

    def replace(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link[1]))
        # A site has no directory listings, so a link to a directory leads to its first page.
        target = next((p for p in pages if p.startswith(target + "/")), target)
        start = "/" + posixpath.dirname(site_path(page))
        return f"]({posixpath.relpath('/' + site_path(target), start)}{link[2] or ''})"

    return LINK.sub(replace, content)


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    _, book = json.load(sys.stdin)
    pages = {posixpath.normpath("docs/" + c["path"]): c for c in chapters(book["items"])}
    for page, chapter in pages.items():
        chapter["path"] = site_path(page)
        chapter["content"] = relink(page, chapter["content"], pages)
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
