// What the tests of the replica and its parts share: one node's surroundings as fakes that record,
// and a node that can be made leader or follower by hand.
//
// Header only; one thread; no time of its own.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/peer.pb.h"
#include "fsm/command.h"
#include "raft/core/node.h"
#include "server/base/clock.h"
#include "server/node/node_host.h"
#include "server/store/backend.h"
#include "server/store/snapshot/snapshot_service.h"
#include "tests/support/snapshot_testing.h"

namespace cairn::server::test {

constexpr std::int64_t ms = 1'000'000;

class FakeClock final : public Clock {
 public:
    std::int64_t steady_ns() override { return steady; }
    std::int64_t utc_ns() override { return utc; }
    // Both go on.
    void pass(std::int64_t ns) {
        steady += ns;
        utc += ns;
    }
    std::int64_t steady = 1000 * ms;
    std::int64_t utc = 1'700'000'000'000 * ms;
};

class FakeStorage final : public raft::Storage {
 public:
    void submit(raft::PersistBatch batch) override { batches.push_back(std::move(batch)); }
    void release(raft::GroupId /*group*/, raft::Index first_needed) override {
        released = first_needed;
    }
    void reset_log(raft::GroupId /*group*/, raft::Index log_start) override { reset = log_start; }
    bool is_full() const override { return full; }

    std::vector<raft::PersistBatch> batches;  // not yet reported durable
    raft::Index released = 0;
    raft::Index reset = 0;
    bool full = false;
};

class FakeTransport final : public raft::Transport {
 public:
    struct Note {
        raft::NodeId to = 0;
        v1::PeerNote note;
    };
    void send(const raft::Message& message) override { messages.push_back(message); }
    bool send_application(raft::NodeId to, std::string_view bytes) override {
        if (!has_room(to, bytes.size())) {
            return false;
        }
        v1::PeerNote note;
        REQUIRE(note.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
        notes.push_back({to, std::move(note)});
        return true;
    }
    bool has_room(raft::NodeId /*to*/, std::size_t bytes) override {
        return takes_notes && bytes <= note_bytes_max;
    }
    void flush() override {
        if (on_flush) {
            on_flush();
        }
    }
    void set_members(std::span<const raft::Member> new_members,
                     std::span<const raft::NodeId> new_removed,
                     const raft::Standing& /*standing*/) override {
        members.assign(new_members.begin(), new_members.end());
        removed.assign(new_removed.begin(), new_removed.end());
        ++times_told;
    }
    void set_cluster_version(raft::ClusterVersion version) override { cluster_version = version; }
    std::vector<raft::PeerStatus> peers() const override { return statuses; }

    std::function<void()> on_flush;
    raft::ClusterVersion cluster_version = 0;
    bool takes_notes = true;
    std::size_t note_bytes_max = SIZE_MAX;  // larger ones find no room
    std::vector<raft::Member> members;
    std::vector<raft::NodeId> removed;
    int times_told = 0;  // of the members
    std::vector<raft::PeerStatus> statuses;
    std::vector<raft::Message> messages;
    std::vector<Note> notes;
};

class FakePort final : public ReplyChannel {
 public:
    void finished(std::shared_ptr<Request> request) override {
        REQUIRE(request != nullptr);
        if (auto open = std::dynamic_pointer_cast<StreamOpen>(request)) {
            opens.push_back(std::move(open));
        } else {
            done.push_back(std::move(request));
        }
    }
    void published(const std::shared_ptr<const EventBatch>& batch) override {
        batches.push_back(batch);
    }
    void installed(fsm::StoreId /*store*/, fsm::Index last) override {
        installed_after.push_back(last);
    }
    void flush() override { ++flushes; }

    // How the one request that is done ended.
    Failure only_failure() const {
        REQUIRE(done.size() == 1);
        return done.front()->failure;
    }
    // One of those that are done, which must be a write.
    const Asked<Write>& write(std::size_t number) const {
        return dynamic_cast<const Asked<Write>&>(*done.at(number));
    }

    std::vector<std::shared_ptr<Request>> done;  // all but streams
    std::vector<std::shared_ptr<StreamOpen>> opens;
    std::vector<std::shared_ptr<const EventBatch>> batches;
    std::vector<fsm::Index> installed_after;
    int flushes = 0;
};

// Keeps jobs until it is told to run them.
class HeldRunner {
 public:
    operator JobRunner() {
        return {[this](JobRunner::Job work, JobRunner::Job done) {
            return run(std::move(work), std::move(done));
        }};
    }
    bool run(JobRunner::Job work, JobRunner::Job done) {
        if (jobs.size() >= jobs_max) {
            return false;
        }
        jobs.emplace_back(std::move(work), std::move(done));
        return true;
    }
    void run_all() {
        while (!jobs.empty()) {
            const auto job = std::move(jobs.front());
            jobs.pop_front();
            job.first();
            job.second();
        }
    }
    std::size_t jobs_max = 1024;
    std::deque<std::pair<JobRunner::Job, JobRunner::Job>> jobs;
};

inline std::string set_command(std::string_view name, std::string_view value,
                               std::optional<std::int64_t> ttl_ns = std::nullopt) {
    std::string command;
    fsm::encode_set(name, value, ttl_ns, false, command);
    return command;
}

template <class Query>
AskedPointer<Query> make_asked(Query query, int timeout_ms = 5000) {
    auto asked = std::make_shared<Asked<Query>>(std::move(query));
    asked->timeout_ms = timeout_ms;
    return asked;
}

inline AskedPointer<Write> make_write(std::string command, int timeout_ms = 5000) {
    return make_asked(Write{.command = std::move(command)}, timeout_ms);
}

// The data of a node that has only the default store.
inline StoredData data_of(raft::CoreStart log,
                          std::shared_ptr<raft::SnapshotStore> snapshots = nullptr) {
    StoredData data;
    data.stores[fsm::default_store_id] = {std::move(snapshots), {}, {std::move(log)}};
    return data;
}

inline std::shared_ptr<raft::SnapshotStore> open_default_snapshots(
    raft::test::MemoryFileSystem& files) {
    raft::SnapshotOptions options = raft::test::small_snapshot_options();
    options.group = fsm::default_store_id;
    return raft::test::open_snapshots(files, options);
}

inline Replica& default_store_of(const NodeHost& host) {
    return *host.stores().replica_of(fsm::default_store_id);
}

inline raft::CoreOptions core_options() {
    raft::CoreOptions options;
    options.id = 1;
    options.group = 5;
    options.election_timeout_ticks = 10;
    options.heartbeat_ticks = 2;
    options.random_seed = 7;
    return options;
}

// Node 1 of `voters`, without a replica around it.
class TestNode final : public raft::NodeHandler {
 public:
    explicit TestNode(std::vector<raft::NodeId> voters, raft::CoreOptions options = core_options())
        : TestNode(raft::configuration_of(std::move(voters)), options) {}
    explicit TestNode(raft::Configuration configuration, raft::CoreOptions options = core_options())
        : node(raft::Core(options, {{}, std::move(configuration), {}, {}}), storage, transport,
               *this, 1000 * ms) {}

    // One turn, and everything handed to the disk is durable.
    void settle() {
        node.process();
        while (!storage.batches.empty()) {
            const std::vector<raft::PersistBatch> written = std::exchange(storage.batches, {});
            node.on_persisted(written.back().sequence);
            node.process();
        }
    }
    void step(raft::Message message) {
        node.on_message(std::move(message), 1000 * ms);
        settle();
    }
    raft::Header from(raft::NodeId peer, raft::Term term) const {
        return {5, peer, node.core().id(), term};
    }

    // Leader by the votes of node 2 as well, if there is one.
    void lead() {
        for (int i = 0; i < 100 && !node.core().is_leader(); ++i) {
            node.on_tick(1000 * ms);
            settle();
            const raft::Term term = node.core().term();
            if (node.core().role() == raft::RoleName::pre_candidate) {
                step(raft::RequestVoteReply{from(2, term + 1), true, true});
                step(raft::RequestVoteReply{from(2, node.core().term()), false, true});
            }
        }
        REQUIRE(node.core().is_leader());
    }
    // Node 2 has everything: it is committed.
    void acknowledge_all() {
        settle();
        raft::AppendEntriesReply reply;
        reply.header = from(2, node.core().term());
        reply.match_index = node.core().log().last_index();
        step(reply);
    }
    // Hears node 2 as leader of `term`.
    void follow(raft::Term term) {
        raft::AppendEntries append;
        append.header = from(2, term);
        step(append);
        REQUIRE(node.core().leader_id() == 2);
    }

    bool on_committed(const raft::Entry& entry) override {
        committed.push_back(entry);
        if (committed_hook) {
            committed_hook(entry);
        }
        return true;
    }
    void on_read(const raft::ReadState& read) override { reads.push_back(read); }
    void on_leadership_changed() override {}
    void on_configuration_changed() override { ++configuration_changes; }
    void on_snapshot_wanted(raft::NodeId peer) override { wanted.push_back(peer); }
    void on_snapshot_chunk(const raft::InstallSnapshot& chunk) override { chunks.push_back(chunk); }
    void on_snapshot_reply(const raft::InstallSnapshotReply& reply) override {
        replies.push_back(reply);
    }

    FakeStorage storage;
    FakeTransport transport;
    int configuration_changes = 0;
    std::function<void(const raft::Entry&)> committed_hook;
    std::vector<raft::Entry> committed;
    std::vector<raft::ReadState> reads;
    std::vector<raft::NodeId> wanted;
    std::vector<raft::InstallSnapshot> chunks;
    std::vector<raft::InstallSnapshotReply> replies;
    raft::Node node;
};

}  // namespace cairn::server::test
