// One replica with everything around it in the hand of the test: clock, disk, transport, port.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "server/node/node_host.h"
#include "tests/support/snapshot_testing.h"
#include "tests/unit/server/support/idle_node_check.h"
#include "tests/unit/server/support/replica_testing.h"

namespace cairn::server::test {

struct Rig {
    explicit Rig(std::vector<raft::NodeId> voters = {1}, const fsm::HistoryOptions& history = {},
                 const raft::CoreOptions& core = core_options())
        : Rig(raft::configuration_of(std::move(voters)), options(history), core) {}
    // `entries`: the log that it finds on its disk.
    Rig(const raft::Configuration& configuration, const NodeOptions& options,
        const raft::CoreOptions& core = core_options(), std::vector<raft::Entry> entries = {})
        : store(open_default_snapshots(files)),
          host(core,
               data_of({{},
                        configuration,
                        {entries.empty() ? 0U : 1U},
                        {entries.begin(), entries.end()}},
                       store),
               options, {storage, transport, runner, view, clock, [this] { turn_wanted = true; }}) {
        host.add_channel(port);
        if (configuration.voters.size() == 1 && replica.node().core().log().last_index() == 0) {
            pass(200 * ms);
            REQUIRE(replica.leads());
            if (configuration.learners.empty()) {
                REQUIRE(replica.summary().version() == options.supported_version);
            }
        }
    }
    static NodeOptions options(const fsm::HistoryOptions& history) {
        NodeOptions options;
        options.limits = fsm::Limits();
        options.lineage.founding_id = 99;
        options.cluster_id = 77;
        options.history = history;
        options.snapshots.entries_between = 1'000'000;
        return options;
    }
    // Turns until nobody wants one; the disk answers at once.
    void settle() {
        for (int i = 0; i < 1000 && (turn_wanted || !storage.batches.empty()); ++i) {
            turn_wanted = false;
            host.turn();
            if (!storage.batches.empty()) {
                const auto written = std::exchange(storage.batches, {});
                host.on_persisted(fsm::default_store_id, written.back().sequence);
            }
        }
        REQUIRE_FALSE(turn_wanted);
    }
    void pass(std::int64_t ns) {
        for (const std::int64_t end = clock.steady + ns; clock.steady < end;) {
            clock.pass(10 * ms);
            host.tick();
            settle();
        }
    }
    template <class Query>
    AskedPointer<Query> submit(Query query, int timeout_ms = 5000) {
        auto asked = make_asked(std::move(query), timeout_ms);
        host.submit(asked, port);
        return asked;
    }
    void write(std::string command) {
        host.submit(make_write(std::move(command)), port);
        settle();
    }
    bool exists(const std::string& name) {
        const auto get = submit(Get{.name = name});
        settle();
        REQUIRE(port.done.back() == get);
        REQUIRE(get->failure == Failure::none);
        return get->answer.value.has_value();
    }
    AskedPointer<Get> poll(const std::string& name, std::uint64_t known, int wait_ms) {
        auto get = submit(Get{.name = name, .known_index = known, .wait_ms = wait_ms});
        settle();
        return get;
    }
    bool is_done(const std::shared_ptr<Request>& request) const {
        return std::count(port.done.begin(), port.done.end(), request) == 1;
    }
    // Of everything, or of one name.
    std::shared_ptr<StreamOpen> open(std::optional<std::uint64_t> after_index,
                                     const std::string& name = "",
                                     std::uint32_t after_position = UINT32_MAX) {
        auto stream = std::make_shared<StreamOpen>();
        stream->name = name;
        stream->prefix = name.empty();
        if (after_index) {
            stream->after = {*after_index, after_position};
        } else {
            stream->listed = "";
        }
        host.submit(stream, port);
        settle();
        return stream;
    }

    FakeClock clock;
    FakeStorage storage;
    FakeTransport transport;
    FakePort port;
    NodeView view;
    raft::test::MemoryFileSystem files;  // outlives the jobs that the runner still holds
    HeldRunner runner;
    bool turn_wanted = false;
    std::shared_ptr<raft::SnapshotStore> store;
    NodeHost host;
    Replica& replica = default_store_of(host);
    IdleNodeCheck idle_check{host};
};

}  // namespace cairn::server::test
