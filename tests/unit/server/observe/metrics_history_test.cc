#include "server/observe/metrics_history.h"

#include <cmath>
#include <cstdint>
#include <optional>
#include <vector>

#include <doctest/doctest.h>

namespace cairn::server {
namespace {

// A node whose stores have the ids 0, 1, and so on.
struct SampledNode {
    explicit SampledNode(std::size_t stores) {
        for (fsm::StoreId id = 0; id < stores; ++id) {
            reading.stores.push_back({.id = id, .is_quiescent = true});
        }
        history.add(reading);
    }

    void pass(std::int64_t duration_ns = MetricsHistory::interval_ns) {
        reading.steady_ns += duration_ns;
        REQUIRE(history.is_due(reading.steady_ns));
        history.add(reading);
        REQUIRE(history.bytes() <= MetricsHistory::bytes_max);
    }

    // Returns an empty sample if the history has none of this store.
    MetricsHistory::StoreSample store_sample(fsm::StoreId store, std::size_t position) const {
        const auto sample = history.samples(store).at(position).store;
        CHECK(sample.has_value());
        return sample.value_or(MetricsHistory::StoreSample{});
    }

    MetricsHistory history;
    MetricsHistory::Reading reading;
};

TEST_CASE("metrics history: a sample has what happened since the one before") {
    SampledNode node(2);
    CHECK(node.history.samples(0).empty());
    CHECK_FALSE(node.history.is_due(MetricsHistory::interval_ns - 1));
    node.reading.stores[0].counters = {.writes = 100, .reads = 7};
    node.reading.commit.counts[0] = 1000;
    node.pass();
    node.reading.stores[0].counters = {.writes = 110, .failed_writes = 5, .reads = 7};
    node.reading.stores[1] = {1, {.reads = 20, .failed_reads = 2}, true, false};
    node.reading.lags = {{1, 3, 40}};
    node.reading.commit.counts[1] = 10;  // from 10 to 20 microseconds
    node.pass();

    const MetricsHistory::NodeSample sample = node.history.samples(77).at(1).node;
    CHECK(sample.writes == 10);
    CHECK(sample.reads == 20);
    CHECK(sample.failures == 7);
    CHECK(sample.commit_p50_s * 1e6 == doctest::Approx(15));
    CHECK(sample.commit_p99_s * 1e6 == doctest::Approx(19.9));
    CHECK(std::isnan(sample.disk_p99_s));
    CHECK(node.store_sample(0, 1).writes_per_s == 3);
    CHECK(node.store_sample(0, 1).lags.empty());
    CHECK(node.store_sample(1, 0).is_quiescent);
    CHECK(node.store_sample(1, 1).reads_per_s == 4);
    CHECK(node.store_sample(1, 1).is_leader);
    CHECK(node.store_sample(1, 1).lags.at(0).entries == 40);
    CHECK_FALSE(node.history.samples(77).at(1).store.has_value());
}

TEST_CASE("metrics history: stores that come and go leave the other figures right") {
    SampledNode node(2);
    node.reading.stores[1].counters.writes = 500;
    node.reading.commit.counts[0] = 5;
    node.pass();
    node.reading.stores[0].counters.writes = 10;
    node.reading.stores[1] = {.id = 9, .counters = {.writes = 5}};
    node.reading.commit.counts[0] = 15;
    node.pass();
    node.reading.stores[1].counters.writes = 2;  // the store has a new replica
    node.pass();

    const std::vector<MetricsHistory::Sample> samples = node.history.samples(9);
    CHECK_FALSE(samples.at(0).store.has_value());
    CHECK(samples.at(1).node.writes == 15);
    CHECK(std::isnan(samples.at(1).node.commit_p50_s));
    CHECK(samples.at(2).node.writes == 2);
    CHECK_FALSE(node.history.samples(1).at(0).store.has_value());
}

TEST_CASE("metrics history: it keeps 15 minutes, also after a pause") {
    SampledNode node(1);
    for (int i = 0; i < 400; ++i) {
        node.pass();
    }
    CHECK(node.history.samples(0).size() == 180);
    node.pass(MetricsHistory::kept_ns - MetricsHistory::interval_ns);
    CHECK(node.history.samples(0).size() == 2);
}

TEST_CASE("metrics history: busy stores lose detail, and never exceed the memory") {
    for (const std::size_t busy : {12U, 100U, 1025U}) {
        CAPTURE(busy);
        SampledNode node(busy);
        for (int i = 0; i < 200; ++i) {
            node.reading.lags.clear();
            for (MetricsHistory::StoreReading& store : node.reading.stores) {
                store.counters.writes += i == 30 ? 100 : 50;
                store.is_quiescent = false;
                if (store.id % 12 == 0) {
                    node.reading.lags.push_back({store.id, 2, i == 190 ? 70U : 1U});
                }
            }
            node.pass();
        }
        CHECK(node.store_sample(busy - 1, 179).writes_per_s == 10);
        CHECK(node.history.samples(0).size() == 180);
        if (busy < 1000) {
            CHECK(node.store_sample(0, 170).lags.at(0).entries == 70);
            const double peak_per_s = node.store_sample(busy - 1, 10).writes_per_s;
            CHECK((busy == 12 ? peak_per_s == 20 : peak_per_s > 10 && peak_per_s < 20));
        }
    }
}

}  // namespace
}  // namespace cairn::server
