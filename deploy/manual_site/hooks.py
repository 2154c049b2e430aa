"""Hooks for MkDocs. GitHub's own parser renders the pages, because that of MkDocs reads lists and code differently."""
# Debian has no types for some of these libraries.
# mypy: disable-error-code="import"
import html
import re
from typing import Any

import cmarkgfm
import pygments
from mkdocs.structure import toc
from pygments import formatters, lexers, util

from manual_site import links


def code_block(found: re.Match[str]) -> str:
    language, code = found[1], found[2]
    try:
        lexer = lexers.get_lexer_by_name(language)
    except util.ClassNotFound:
        return found[0]
    return f"<pre><code>{pygments.highlight(html.unescape(code), lexer, formatters.HtmlFormatter(nowrap=True))}</code></pre>"


def link_to_html(found: re.Match[str]) -> str:
    if links.is_external(found[2]):
        return found[0]
    return found[1] + re.sub(r"\.md$", ".html", re.sub(r"(^|/)README\.md$", r"\1index.md", found[2]))


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    page.meta["source"] = markdown
    return ""


def on_page_content(_html: str, page: Any, **_: Any) -> str:
    anchors = links.Anchors()
    headings: Any = []

    def heading(found: re.Match[str]) -> str:
        level, text = int(found[1]), re.sub(r"<[^>]*>", "", found[2])
        anchor = anchors.add(html.unescape(text))
        headings.append({"level": level, "id": anchor, "name": text, "children": []})
        link = f'<a class="anchor" href="#{anchor}" aria-label="Link to here"></a>'
        return f'<h{level} id="{anchor}">{found[2]}{link}</h{level}>'

    text: str = cmarkgfm.markdown_to_html_with_extensions(
        page.meta["source"], cmarkgfm.cmark.Options.CMARK_OPT_UNSAFE, ["table", "autolink", "strikethrough", "tasklist"])
    text = re.sub(r"(?s)<h([1-6])>(.*?)</h\1>", heading, text)
    text = re.sub(r'(<a\b[^<>]*?\shref=")([^"#]*)', link_to_html, text)
    text = re.sub(r'(?s)<pre><code class="language-mermaid">(.*?)</code></pre>', r'<pre class="mermaid">\1</pre>', text)
    page.toc = toc.get_toc(headings)
    if headings:
        page.meta["heading"] = headings[0]["name"]
    return text.replace("<table>", '<div class="table" tabindex="0"><table>').replace("</table>", "</table></div>")


def on_post_page(output: str, **_: Any) -> str:
    """Highlights code after the page is indexed. The index would get a space at each tag, as in `cairn . set`."""
    return re.sub(r'(?s)<pre><code class="language-([^"]*)">(.*?)</code></pre>', code_block, output)
