#include <algorithm>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "server/node/node_host.h"
#include "tests/unit/server/support/replica_group.h"
#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

TEST_CASE("replica: a write is answered once it is durable, not before") {
    Rig rig;
    rig.host.submit(make_write(set_command("n", "v")), rig.port);
    CHECK(rig.turn_wanted);
    rig.host.turn();
    REQUIRE(rig.storage.batches.size() == 1);
    rig.host.turn();
    CHECK(rig.port.done.empty());
    const auto written = std::exchange(rig.storage.batches, {});
    rig.host.on_persisted(fsm::default_store_id, written.back().sequence);
    rig.host.turn();
    CHECK(rig.port.only_failure() == Failure::none);
    const Asked<Write>& write = rig.port.write(0);
    CHECK(write.answer.output.kind == fsm::Output::Kind::set);
    CHECK(write.answer.output.created);
    CHECK(write.served.index == write.answer.output.index);
    CHECK(rig.view.applied_index == write.served.index);
    CHECK(rig.view.leader == 1);
    CHECK(rig.port.flushes > 0);
}

TEST_CASE("replica: one turn applies a limited number of entries; large ones count more") {
    NodeOptions options = Rig::options({});
    options.applied_per_turn_max = 6;
    Rig rig(raft::configuration_of({1}), options);
    for (int i = 0; i < 9; ++i) {
        const std::string bytes(i == 0 ? 100'000 : 1, 'x');
        std::string remove;  // has a large result
        fsm::encode_delete("n0", 0, remove);
        rig.host.submit(make_write(i == 4 ? remove : set_command("n" + std::to_string(i), bytes)),
                        rig.port);
    }
    rig.host.turn();
    rig.host.on_persisted(fsm::default_store_id,
                          std::exchange(rig.storage.batches, {}).back().sequence);
    std::vector<std::size_t> answered;
    do {
        rig.turn_wanted = false;
        rig.host.turn();
        answered.push_back(rig.port.done.size());
    } while (rig.turn_wanted);
    CHECK(answered == std::vector<std::size_t>{1, 4, 5, 8, 9});  // an entry and its event count 2
}

TEST_CASE("replica: entries that are slow without showing it end the turn, too") {
    NodeOptions options = Rig::options({});
    std::function<void()> on_applied = [] {};
    options.on_applied = [&on_applied](const auto&...) { on_applied(); };
    Rig rig(raft::configuration_of({1}), options);
    on_applied = [&rig] { rig.clock.pass(turn_ns_max / 2); };
    for (int i = 0; i < 9; ++i) {
        std::string remove;
        fsm::encode_delete("missing", 0, remove);
        rig.host.submit(make_write(remove), rig.port);
    }
    rig.host.turn();
    rig.host.on_persisted(fsm::default_store_id,
                          std::exchange(rig.storage.batches, {}).back().sequence);
    rig.host.turn();
    CHECK(rig.port.done.size() == 3);
    rig.settle();
    CHECK(rig.port.done.size() == 9);
}

TEST_CASE("replica: the turn that applies forwarded writes sends their replies, together") {
    Rig rig;
    v1::PeerNote note;
    for (const std::uint64_t id : {1U, 2U}) {
        v1::ForwardRequest& request = *note.add_forward_requests();
        request.set_id(id);
        request.set_command(set_command("n", "v"));
        request.set_timeout_ms(1000);
    }
    rig.host.on_application(2, note.SerializeAsString());
    rig.host.turn();
    rig.host.on_persisted(fsm::default_store_id, rig.storage.batches.back().sequence);
    rig.host.turn();
    REQUIRE(rig.transport.notes.size() == 1);
    CHECK(rig.transport.notes[0].note.forward_replies_size() == 2);
}

TEST_CASE("replica: a value goes when its ttl has passed on an idle node, and never before") {
    Rig rig;
    rig.write(set_command("n", "v", 500 * ms));
    const std::int64_t written_ns = rig.clock.steady;
    while (rig.clock.steady < written_ns + 500 * ms - 10 * ms) {
        rig.pass(10 * ms);
        REQUIRE(rig.replica.state().data()->get("n") != std::nullopt);
    }
    const raft::Index before = rig.replica.summary().applied_index();
    rig.pass(20 * ms);
    CHECK(rig.replica.state().data()->get("n") == std::nullopt);
    CHECK(rig.replica.summary().applied_index() == before + 1);
    rig.pass(5000 * ms);  // then nothing more is said
    CHECK(rig.replica.summary().applied_index() == before + 1);
}

TEST_CASE("replica: a value whose ttl passed while the log had no room goes as soon as it has") {
    raft::CoreOptions core = core_options();
    core.uncommitted_entries_max = 2;
    Rig rig({1}, {}, core);
    rig.write(set_command("n", "v", 100 * ms));
    rig.host.submit(make_write(set_command("a", "v")), rig.port);
    rig.host.submit(make_write(set_command("b", "v")), rig.port);
    rig.host.turn();
    const raft::Index last = rig.replica.node().core().log().last_index();
    rig.clock.pass(200 * ms);  // the disk is slow
    rig.host.tick();
    rig.host.turn();
    REQUIRE(rig.replica.node().core().log().last_index() == last);
    rig.pass(20 * ms);
    CHECK(rig.replica.state().data()->get("n") == std::nullopt);
}

TEST_CASE("replica: the wall clock may jump: people's time follows, deadlines don't") {
    Rig rig;
    rig.write(set_command("n", "v", 60'000 * ms));
    const std::int64_t offset_ns = rig.replica.summary().utc_offset_ns();
    CHECK(offset_ns != 0);
    const std::int64_t deadline_ns = rig.replica.state().data()->get("n")->deadline_ns;
    rig.clock.utc += 400 * ms;  // within what is tolerated
    rig.pass(2000 * ms);
    CHECK(rig.replica.summary().utc_offset_ns() == offset_ns);
    rig.clock.utc += 3'600'000 * ms;
    rig.pass(20 * ms);
    CHECK(rig.replica.summary().utc_offset_ns() == offset_ns + 3'600'400 * ms);
    REQUIRE(rig.replica.state().data()->get("n") != std::nullopt);
    CHECK(rig.replica.state().data()->get("n")->deadline_ns == deadline_ns);
}

TEST_CASE("replica: a restarted leader doesn't set the clock again for each old entry that did") {
    std::vector<raft::Entry> log;
    for (raft::Index index = 1; index <= 20; ++index) {
        std::string command;
        fsm::encode_clock(static_cast<std::int64_t>(index) * 1000 * ms, command);
        log.push_back({index, 1, 1, raft::EntryKind::command, raft::Payload::copy_of(command)});
    }
    NodeOptions options = Rig::options({});
    options.applied_per_turn_max = 1;
    Rig rig(raft::configuration_of({1}), options, core_options(), log);
    rig.pass(3000 * ms);
    const raft::Index no_op = 21;
    const raft::Index own_entries = 3;  // the clock, the cluster version and the founding id
    CHECK(rig.replica.summary().applied_index() == no_op + own_entries);
}

TEST_CASE("replica: transfer to the leader itself is done at once, to a stranger never") {
    Rig rig;
    const auto transfer = rig.submit(TransferLeadership{.member = 1});
    rig.settle();
    CHECK(rig.port.only_failure() == Failure::none);
    CHECK(transfer->error.empty());
    const auto stranger = rig.submit(TransferLeadership{.member = 9});
    REQUIRE(rig.port.done.size() == 2);
    CHECK(stranger->failure == Failure::not_member);
    CHECK_FALSE(stranger->error.empty());
}

TEST_CASE("replica: a transfer that doesn't come to pass ends with its deadline") {
    Rig rig({1, 2, 3});
    rig.submit(TransferLeadership{.member = 2}, 300);
    rig.pass(250 * ms);
    CHECK(rig.port.done.empty());
    rig.pass(100 * ms);
    CHECK(rig.port.only_failure() == Failure::timeout);
}

TEST_CASE("replica: elections that come to nothing don't make waiting for a leader begin anew") {
    Rig rig({1, 2, 3});
    rig.host.submit(make_write(set_command("n", "v"), 60'000), rig.port);
    rig.submit(Get{.name = "n"}, 60'000);
    rig.pass(1000 * ms);
    CHECK(rig.port.done.empty());
    for (int i = 0; i < 10; ++i) {
        rig.pass(100 * ms);
        // Both others refuse: a follower again, until the next time.
        for (const raft::NodeId peer : {2, 3}) {
            const raft::Term term = rig.replica.node().core().term();
            rig.host.on_message(raft::RequestVoteReply{{1, peer, 1, term}, true, false});
        }
        rig.host.on_delivered();
        rig.settle();
    }
    REQUIRE(rig.port.done.size() == 2);
    CHECK(rig.port.done[0]->failure == Failure::no_leader);
    CHECK(rig.port.done[1]->failure == Failure::no_leader);
}

TEST_CASE("replica: a snapshot is taken on request; one that takes too long times out, once") {
    Rig rig;
    rig.write(set_command("n", "v"));
    rig.port.done.clear();
    const auto first = rig.submit(TakeSnapshot{});
    rig.settle();
    CHECK(rig.port.done.empty());
    for (int i = 0; i < 20 && rig.port.done.empty(); ++i) {
        rig.runner.run_all();
        rig.settle();
    }
    CHECK(rig.port.only_failure() == Failure::none);
    CHECK(first->error.empty());
    CHECK(first->answer.index == rig.replica.summary().applied_index());
    CHECK(raft::test::latest_index(*rig.store) == first->answer.index);

    rig.write(set_command("n", "w"));
    rig.port.done.clear();
    rig.submit(TakeSnapshot{}, 5000);
    rig.pass(5100 * ms);                                 // and the disk does nothing
    CHECK(rig.port.only_failure() == Failure::unknown);  // it may still be taken
    for (int i = 0; i < 20; ++i) {
        rig.runner.run_all();
        rig.settle();
    }
    CHECK(rig.port.done.size() == 1);
    CHECK(raft::test::latest_index(*rig.store) > first->answer.index);
}

TEST_CASE("replica: a requested snapshot has all earlier writes, although one had begun") {
    Rig rig;
    rig.write(set_command("n", "v"));
    const auto earlier = rig.submit(TakeSnapshot{});
    rig.settle();
    rig.write(set_command("n", "w"));
    const raft::Index written = rig.replica.summary().applied_index();
    const auto later = rig.submit(TakeSnapshot{});
    for (int i = 0; i < 40 && !rig.is_done(later); ++i) {
        rig.runner.run_all();
        rig.settle();
    }
    CHECK(earlier->answer.index < written);
    CHECK(later->answer.index == written);
    CHECK(raft::test::latest_index(*rig.store) == written);
}

TEST_CASE("replica: a snapshot that can't be written fails, with the reason") {
    Rig rig;
    rig.write(set_command("n", "v"));
    rig.files.set_capacity_bytes(0);
    const auto snapshot = rig.submit(TakeSnapshot{});
    for (int i = 0; i < 20 && !rig.is_done(snapshot); ++i) {
        rig.settle();
        rig.runner.run_all();
    }
    CHECK(snapshot->failure == Failure::disk_error);
    CHECK_FALSE(snapshot->error.empty());
}

TEST_CASE("replica: a follower forwards the ids of a transaction and reports its timing") {
    Group group;
    Member& follower = group.follower();
    const auto write = follower.submit(
        Write{.command = set_command("n", "v"), .request_id = "request", .trace_id = "trace"});
    follower.host.turn();
    REQUIRE(follower.notes_sent.size() == 1);
    const v1::ForwardRequest& sent = follower.notes_sent[0].note.forward_requests(0);
    CHECK(sent.request_id() == "request");
    CHECK(sent.trace_id() == "trace");
    group.settle();
    REQUIRE(Group::is_done(follower, write));
    CHECK(write->answer.timing.forwarded);
    CHECK(write->answer.timing.started_ns == group.clock.steady);
}

TEST_CASE("replica: stop answers everything, once, and takes nothing more") {
    Rig rig({1, 2, 3});
    rig.host.submit(make_write(set_command("n", "v")), rig.port);
    rig.submit(Get{.name = "n"});
    rig.submit(TransferLeadership{.member = 2});
    auto stream = std::make_shared<StreamOpen>();
    rig.host.submit(stream, rig.port);
    rig.settle();
    CHECK(rig.port.done.empty());
    rig.host.stop();
    CHECK(rig.port.done.size() == 3);
    CHECK(rig.port.opens.size() == 1);
    for (const auto& request : rig.port.done) {
        CHECK(request->failure == Failure::draining);
    }
    rig.host.submit(make_write(set_command("n", "w")), rig.port);
    REQUIRE(rig.port.done.size() == 4);
    CHECK(rig.port.done[3]->failure == Failure::draining);

    Rig alone;
    alone.write(set_command("n", "v"));
    alone.port.done.clear();
    alone.submit(TakeSnapshot{});
    alone.settle();
    alone.host.stop();
    CHECK(alone.port.only_failure() == Failure::draining);
    alone.runner.run_all();
    CHECK(alone.port.done.size() == 1);
}

}  // namespace
