"""configuration.md has every option of a node, and metrics.md every metric. Their descriptions aren't compared."""
import re

import cluster as harness
import manual
import metrics
import program
import stores
from client import wait_until
from documented_metrics import expected_types


def tables(page, first_heading):
    """Returns the cells of each row, in all tables of the page whose first column has this heading."""
    found = re.findall(rf"(?m)^\| {re.escape(first_heading)} \|.*\n\|[-|]+\n((?:\|.*\n)+)", manual.read(page))
    return [[cell.strip() for cell in row.split("|")[1:-1]] for table in found for row in table.splitlines()]


def by_name(rows):
    """Returns the other cells of each row, by the name in its first cell."""
    named = {name.strip("`"): cells for name, *cells in rows}
    assert len(named) == len(rows), "a name has two rows"
    return named


def code_in(cell):
    return re.findall("`(.+?)`", cell)


def test_the_manual_has_every_option_with_its_default():
    one_line_each = re.sub(r"\n {7,}", "  ", program.run("serve", "--help").stdout)
    offered = dict(re.findall(r"(?m)^  (--[a-z-]+)(.*)", one_line_each))
    listed = by_name(tables("configuration.md", "option"))
    assert offered and listed.keys() == offered.keys(), listed.keys() ^ offered.keys()
    for option, (default, meaning) in listed.items():
        text = offered[option]
        assert default and meaning, option
        # A fixed default is the code at the start of its cell. Other defaults are prose, or name another option.
        assert re.findall(r"^`([^-`][^`]*)`", default) == re.findall(r"\[CAIRN_\w+, +default +(.+?)\]", text), option
        for number in re.findall(r"default +is +(\d\w*)", text):
            assert number in re.findall(r"\w+", default), (option, number)
        is_switch = text.startswith("  ")
        assert not is_switch or default == "off", option


def all_metrics(cluster):
    """Some metrics appear only with a second store, a confirmed backup, or a measured link to a member."""
    stores.create(cluster, "shop")
    client = cluster.leader().client()
    ages = {client.request("GET", "/v1/cluster").json["founding_id"]: 0}
    stores.expect(client.request("POST", "/v1/cluster/backup/confirm", {"ages_ms": ages}), 200)

    def complete():
        families = metrics.of(cluster.leader())
        return expected_types().keys() <= families.keys() and families

    return wait_until(complete, 30 * harness.slowness, "the leader has every metric of metric_types.txt")


def test_the_manual_has_every_metric_with_its_type_and_labels(make_cluster):
    families = all_metrics(make_cluster(3))
    listed = by_name(tables("metrics.md", "metric"))
    assert listed.keys() == families.keys(), listed.keys() ^ families.keys()
    values = {}
    for name, (kind, labels, meaning) in listed.items():
        used = {pair for _, sample, _ in families[name].samples for pair in sample.items() if pair[0] != "le"}
        assert (kind, set(code_in(labels))) == (families[name].type, {label for label, _ in used}), name
        assert meaning, name
        for label, value in used:
            values.setdefault(label, set()).add(value)

    explained = by_name(tables("metrics.md", "label"))
    assert explained.keys() == values.keys(), explained.keys() ^ values.keys()
    for label in ("consistency", "kind", "role", "transport"):
        assert set(code_in(explained[label][0])) == values[label], label
    for label in ("limit", "queue", "result"):
        assert by_name(tables("metrics.md", f"`{label}`")).keys() == values[label], label
