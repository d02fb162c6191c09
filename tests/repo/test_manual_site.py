"""The site that `make docs` builds: its links, its rendering and its offline search."""

import re

import pytest
from markdown_it import MarkdownIt

from tests.cluster import browser
from tests.repo import tree
from tools.manual import pages
from tools.manual.site import BuildError, build

pytestmark = pytest.mark.timeout(300)

#: The elements whose numbers differ if the two Markdown dialects disagree.
TAGS = ("h1", "h2", "h3", "ul", "ol", "li", "pre", "tr", "code", "strong", "em")


def manual_pages():
    return [path for path in tree.pages() if tree.name_of(path).startswith("docs/")]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    target = tmp_path_factory.mktemp("manual") / "site"
    build(tree.ROOT, target)
    return target


def count_tags(html):
    return {tag: len(re.findall(rf"<{tag}[ >]", html)) for tag in TAGS}


@pytest.mark.long
@pytest.mark.ci
def test_each_page_renders_as_in_commonmark(site):
    parser, different = MarkdownIt().enable("table"), {}
    for path in [*manual_pages(), *tree.ROOT.glob("*.md"), *tree.ROOT.glob("plugins/*/README.md")]:
        name = tree.name_of(path)
        built = site / name.replace("README", "index").replace(".md", ".html")
        article = built.read_text().partition("<article")[2].partition("</article>")[0]
        source = re.sub(r"(?s)```mermaid.*?```", "", path.read_text())
        expected, found = count_tags(parser.render(source)), count_tags(article)
        if found != expected:
            different[name] = {tag: found[tag] - expected[tag] for tag in TAGS}
    assert different == {}


@pytest.mark.long
@pytest.mark.ci
@pytest.mark.cluster
async def test_search_works_without_a_server_or_a_network(site, tmp_path):
    async with browser.chromium(tmp_path) as tab:
        await tab.open((site / "docs/lifecycle.html").as_uri())
        await tab.shows("article", "Task and instance states")
        await tab.until("document.readyState == 'complete'")
        await tab.value("document.querySelector('.md-search__button').click()")
        dialog = "[...document.body.children].find((each) => each.shadowRoot).shadowRoot"
        await tab.until(f"({dialog}.querySelector('input').focus(), {dialog}.activeElement)")
        await tab.tell("Input.insertText", text="lost quorum")
        await tab.until(f"!!{dialog}.querySelector('a[href*=\"howto/lost-quorum.html\"]')", 60)
        assert tab.complaints == []


def test_the_navigation_lists_each_page_once():
    listed = re.findall(r"'(docs/\S+\.md)'", str(navigation()))
    unlisted = r"docs/(README|decisions/\d.*|examples/.*)\.md"
    names = [name for name in map(tree.name_of, manual_pages()) if not re.fullmatch(unlisted, name)]
    assert sorted(listed) == sorted(names)


def navigation():
    return pages.navigation((tree.ROOT / "docs/README.md").read_text())


@pytest.mark.parametrize("link", ["missing.md", "README.md#missing"])
def test_a_broken_link_fails_the_build_and_retains_the_old_site(tmp_path, link):
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/README.md").write_text("# Manual\n\n## Start\n\n- [Page](page.md)\n")
    (tmp_path / "docs/page.md").write_text(f"# Page\n\n[Link]({link})\n")
    (tmp_path / "site").mkdir()
    with pytest.raises(BuildError, match=r"docs/page\.md:3") as raised:
        build(tmp_path, tmp_path / "site")
    assert "Traceback" not in str(raised.value)
    assert (tmp_path / "site").exists()
