#include "server/observe/metrics.h"

#include <memory>
#include <string>

#include <doctest/doctest.h>

#include "server/gateway/standard_headers.h"

namespace cairn::server {
namespace {

constexpr std::int64_t us = 1000;
constexpr std::int64_t ms = 1'000'000;

TEST_CASE("a duration goes into the first bucket whose bound it doesn't exceed") {
    raft::DurationHistogram histogram;
    for (const std::int64_t ns : {std::int64_t{-5}, std::int64_t{0}, 10 * us, 10 * us + 1, 20 * us,
                                  10'000 * ms, 10'000 * ms + 1}) {
        histogram.observe(ns);
    }
    const raft::DurationFigures figures = histogram.figures();
    CHECK(figures.counts[0] == 3);  // a clock that went back is no time at all
    CHECK(figures.counts[1] == 2);
    CHECK(figures.counts[figures.counts.size() - 2] == 1);
    CHECK(figures.counts.back() == 1);
    CHECK(figures.count() == 7);
    CHECK(figures.sum_ns == static_cast<std::uint64_t>(40 * us + 1 + 20'000 * ms + 1));
    CHECK(std::is_sorted(raft::duration_bounds_ns.begin(), raft::duration_bounds_ns.end()));
}

TEST_CASE("a histogram's buckets add up and end with all") {
    raft::DurationHistogram histogram;
    histogram.observe(15 * us);
    histogram.observe(15 * us);
    histogram.observe(60'000 * ms);
    MetricsBuilder metrics;
    metrics.histogram("cairn_test_seconds", "Test.", histogram.figures());
    const std::string text = metrics.text();
    CHECK(text.find("# HELP cairn_test_seconds Test.\n# TYPE cairn_test_seconds histogram\n") == 0);
    CHECK(text.find("cairn_test_seconds_bucket{le=\"1e-05\"} 0\n") != std::string::npos);
    CHECK(text.find("cairn_test_seconds_bucket{le=\"10\"} 2\n") != std::string::npos);
    CHECK(text.find("cairn_test_seconds_bucket{le=\"+Inf\"} 3\n") != std::string::npos);
    CHECK(text.find("cairn_test_seconds_count 3\n") != std::string::npos);
}

TEST_CASE("metrics without samples are left out, and one can be continued") {
    MetricsBuilder metrics;
    metrics.gauge("cairn_some", "Some.", 1.5);
    metrics.gauge("cairn_none", "None.", std::optional<int>());
    metrics.gauge("cairn_some", "");
    metrics.add(true, {{"kind", "other"}});
    CHECK(metrics.text() ==
          "# HELP cairn_some Some.\n# TYPE cairn_some gauge\n"
          "cairn_some 1.5\ncairn_some{kind=\"other\"} 1\n");
}

TEST_CASE("label values are escaped, and numbers have up to 16 digits") {
    MetricsBuilder metrics;
    metrics.counter("n", "N.");
    metrics.add(std::uint64_t{1} << 53U, {{"a", "\"\\\n"}, {"b", ""}});
    metrics.add(0.1 + 0.2);
    metrics.add(1e16);
    CHECK(metrics.text() ==
          "# HELP n N.\n# TYPE n counter\n"
          R"(n{a="\"\\\n",b=""} 9007199254740992)"
          "\nn 0.3\nn 1e+16\n");
}

TEST_CASE("requests are counted by route, method and class of status, over all gateways") {
    constexpr const char* route = "/v1/values/{name}";
    const auto one = std::make_shared<GatewayStatistics>();
    const auto two = std::make_shared<GatewayStatistics>();
    one->count_request(route, "PUT", 201, ms);
    two->count_request(route, "PUT", 200, ms);
    two->count_request(route, "PUT", 412, ms);
    two->count_request(no_route, "BREW", 999, ms);
    two->count_problem(Code::conflict);
    MetricsBuilder metrics;
    add_gateway_metrics({one, two}, Pool(), metrics);
    const std::string text = metrics.text();
    const std::string name = "cairn_http_request_duration_seconds_count";
    for (const std::string& line :
         {name + "{route=\"" + route + "\",method=\"PUT\",status=\"2xx\"} 2\n",
          name + "{route=\"" + route + "\",method=\"PUT\",status=\"4xx\"} 1\n",
          name + "{route=\"none\",method=\"other\",status=\"5xx\"} 1\n",
          std::string("cairn_http_problems_total{code=\"CONFLICT\"} 1\n")}) {
        CAPTURE(line);
        CHECK(text.find(line) != std::string::npos);
    }
    CHECK(text.find("3xx") == std::string::npos);
}

TEST_CASE("metrics of the process have plausible values") {
    MetricsBuilder metrics;
    add_process_metrics(metrics);
    const std::string text = metrics.text();
    const auto value = [&](const std::string& name) {
        const std::size_t at = text.find("\n" + name + " ");
        REQUIRE_MESSAGE(at != std::string::npos, name);
        return std::stod(text.substr(at + name.size() + 2));
    };
    CHECK(value("cairn_process_resident_memory_bytes") > 100'000);
    CHECK(value("cairn_process_open_fds") >= 3);
    CHECK(value("cairn_process_threads") >= 1);
    CHECK(value("cairn_process_start_time_seconds") > 1e9);
}

TEST_CASE("Server-Timing tells the parts of a write") {
    const auto text = [](const WriteTiming& timing, std::int64_t received_ns, std::int64_t now_ns) {
        HttpResponse response;
        add_server_timing(timing, received_ns, now_ns, response);
        CHECK(response.headers().at(0).first == "Server-Timing");
        return std::string(response.headers().at(0).second);
    };
    CHECK(text({.started_ns = ms + 120 * us, .commit_ns = 845 * us}, ms, 3 * ms) ==
          "queue;dur=0.12, commit;dur=0.84, total;dur=2.00");
    CHECK(text({.started_ns = 2 * ms, .commit_ns = 1500 * us, .forwarded = true}, ms,
               14 * ms + 50 * us) ==
          "queue;dur=1.00, forward;dur=12.05, commit;dur=1.50, total;dur=13.05");
    // Refused before it was proposed; and a clock that went back.
    CHECK(text({}, ms, 2 * ms) == "total;dur=1.00");
    CHECK(text({}, 2 * ms, ms) == "total;dur=0.00");
}

}  // namespace
}  // namespace cairn::server
