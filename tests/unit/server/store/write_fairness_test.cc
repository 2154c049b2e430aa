// One user's flood of writes must not make another's fail or wait.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command_cost.h"
#include "fsm/transaction.h"
#include "server/budget/fair_queue.h"
#include "server/store/write/write_queue.h"
#include "tests/unit/server/support/write_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

constexpr fsm::TokenId heavy = 0x0101010101010101;
constexpr fsm::TokenId light = 0x0202020202020202;
constexpr std::size_t megabyte = 1'000'000;

std::string by(fsm::TokenId sender, std::string command) {
    fsm::append_sender(sender, command);
    return command;
}

std::string set_of(std::string_view name, std::size_t bytes) {
    return set_command(name, std::string(bytes, 'x'));
}

std::string update_of(std::string_view name) {
    std::string command;
    fsm::encode_update(name, "new", std::nullopt, 0, command);
    return command;
}

// Puts "put", then reads `name` several times.
std::string reads_of(const std::string& name, int count, std::size_t put_bytes = 1,
                     std::string_view key = {}) {
    v1::Transaction transaction;
    v1::TransactionOperation::Put& put = *transaction.add_operations()->mutable_put();
    put.set_name("put");
    put.set_value(std::string(put_bytes, 'x'));
    for (int i = 0; i < count; ++i) {
        transaction.add_operations()->mutable_get()->set_name(name);
    }
    std::string command;
    fsm::encode_transaction(transaction, command, {key, 1});
    return command;
}

NodeState short_disk() {
    return {.disk_plan = {.log_used_bytes_max = 48 * megabyte, .segment_bytes = 16 * megabyte}};
}

// Node 1 of three, with a real state that has both tokens and the large value "big".
struct Rig : WriteRig {
    explicit Rig(const WriteQueueLimits& limits = {}, std::size_t log_bytes_max = SIZE_MAX)
        : WriteRig({1, 2, 3}, limits, core_options(), log_bytes_max) {
        node.committed_hook = [this](const raft::Entry& entry) {
            std::vector<fsm::Event> events;
            queue.on_committed(entry, state.data()->apply(entry.index, entry.stamp_ns,
                                                          entry.payload.view(), events));
        };
        node.lead();
        std::string version;
        fsm::encode_version(fsm::latest_version, version);
        commit(version);
        for (const fsm::TokenId id : {heavy, light}) {
            std::string token;
            fsm::encode_operator_token({.id = id,
                                        .hash = std::string(32, static_cast<char>(id)),
                                        .name = "team",
                                        .grants = {{"", fsm::Access::admin}}},
                                       token);
            commit(token);
        }
        REQUIRE(state.summary().tokens()->size() == 2);
        commit(by(heavy, set_of("big", megabyte)));
        commit(by(light, set_of("lock", 10)));
    }
    void commit(const std::string& command) {
        REQUIRE(queue.propose_internal(command, time_ns));
        node.acknowledge_all();
    }
    void turn() {
        admission.start_turn(time_ns, {}, {});
        queue.start_turn(time_ns);
    }
    // What is proposed in one turn is applied.
    void round() {
        turn();
        node.acknowledge_all();
        queue.send_held_replies();
    }
    AskedPointer<Write> ask(fsm::TokenId sender, std::string command) {
        auto write = make_write(by(sender, std::move(command)));
        write->accept(port, now);
        queue.submit(write, now);
        return write;
    }
    // Until one is refused.
    void flood(const std::string& command) {
        const std::size_t done = port.done.size();
        while (port.done.size() == done) {
            ask(heavy, command);
        }
        REQUIRE(port.done.back()->failure == Failure::overloaded);
    }
    bool is_applied(const AskedPointer<Write>& write) const {
        return std::ranges::count(port.done, write) == 1 && write->failure == Failure::none &&
               write->answer.output.status == fsm::Status::ok;
    }
    bool is_applied(std::uint64_t forward_id) const {
        return std::ranges::any_of(node.transport.notes, [&](const FakeTransport::Note& sent) {
            return std::ranges::any_of(sent.note.forward_replies(), [&](const auto& reply) {
                return reply.id() == forward_id && reply.outcome() == v1::ForwardReply::APPLIED;
            });
        });
    }
    std::size_t log_bytes() const { return log_memory_bytes(node.node.core().log()); }

    std::int64_t time_ns = now;
};

WriteQueueLimits small_limits() {
    return {.held_max = 200, .held_bytes_max = 8U << 20U, .work_max = 1024};
}

TEST_CASE("write queue: a transaction of the largest size doesn't wait for an empty log") {
    Rig rig;
    rig.ask(heavy, set_of("pending", 1));
    rig.turn();
    const raft::Index last_index = rig.node.node.core().log().last_index();
    const auto large = rig.ask(light, reads_of("lock", fsm::planned_operations_max - 1));
    rig.turn();
    CHECK(rig.node.node.core().log().last_index() == last_index + 1);
    rig.round();
    CHECK(rig.is_applied(large));
}

TEST_CASE("shared limit: a writer leaves room for the next, and parts come back") {
    SharedLimit budget(1000);
    std::vector<SharedLimit::Part> parts;
    const auto fill = [&](const Writer& writer) {
        const std::size_t before = budget.used();
        while (budget.admits(writer, 1)) {
            parts.push_back(budget.take(writer, 1));
        }
        return budget.used() - before;
    };
    CHECK(fill({1, true}) == 781);
    CHECK(fill({1, false}) == 15);  // a token's few small writes pass its large ones
    CHECK(fill({0, true}) == 153);
    CHECK(fill({0, false}) == 38);  // without tokens the sizes count apart
    CHECK(budget.admits({2, true}, 13));
    CHECK_FALSE(budget.admits({2, true}, 14));
    parts.clear();
    CHECK(budget.used() == 0);
    CHECK(fill({1, false}) == 781);
}

TEST_CASE("write lines: they take turns, and one that was refused comes first") {
    FairQueue<int, char> lines;
    for (const char item : std::string("aaaabb")) {
        lines.push(item, item);
    }
    std::string served;
    for (const std::size_t count : {1, 2, 6}) {
        lines.serve([&](int, char item) {
            const bool has_room = served.size() < count;
            served.append(has_room ? 1 : 0, item);
            return has_room;
        });
    }
    CHECK(served == "ababaa");
    CHECK(lines.empty());
}

TEST_CASE("write costs: what a command returns is estimated from the state and the log") {
    Rig rig;
    fsm::CostEstimator estimator;
    const auto returned = [&](const std::string& command) {
        return estimator.cost_of(rig.state.data(), by(heavy, command)).returned_bytes;
    };
    std::string remove;
    fsm::encode_delete("big", 0, remove);
    CHECK(returned(set_of("big", 1)) == 0);
    CHECK(returned(update_of("big")) == megabyte);
    CHECK(returned(remove) == megabyte);
    CHECK(returned(reads_of("big", 4)) == 4 * megabyte);
    CHECK(returned(reads_of("put", 100, 30'000)) >= 3 * megabyte);
    CHECK(estimator.cost_of(rig.state.data(), reads_of("big", 127)).operations == 128);

    estimator.note(set_of("lock", megabyte), rig.state.summary().applied_index() + 1, 0);
    CHECK(returned(update_of("lock")) >= megabyte);
    rig.commit(by(heavy, reads_of("big", 2, 1, "key")));
    CHECK(returned(update_of("lock")) == 10);
    rig.commit(by(heavy, remove));
    CHECK(returned(reads_of("big", 2, 1, "key")) >= 2 * megabyte);

    const std::string whole = by(light, reads_of("lock", 2));
    CHECK(fsm::sender_of(whole) == light);
    for (std::size_t size = 0; size < whole.size(); ++size) {
        CHECK(fsm::sender_of(whole.substr(0, size)) == 0);
        CHECK(estimator.cost_of(rig.state.data(), whole.substr(0, size)).operations <= 3);
    }
}

TEST_CASE("write fairness: whatever floods the leader, another token waits for two rounds") {
    Rig rig(small_limits());
    std::vector<std::string> floods;
    SUBCASE("large writes") {
        floods = {set_of("a", megabyte)};
    }
    SUBCASE("writes of all sizes") {
        floods = {set_of("a", megabyte), set_of("a", 70'000), set_of("a", 60'000), set_of("a", 1)};
    }
    SUBCASE("small writes") {
        floods = {set_of("a", 1)};
    }
    SUBCASE("long transactions") {
        floods = {reads_of("lock", 127)};
    }
    SUBCASE("large results") {
        floods = {reads_of("big", 4)};
    }
    for (int i = 0; i < 2; ++i) {
        for (const std::string& command : floods) {
            rig.flood(command);
        }
        rig.turn();
    }
    const auto small = rig.ask(light, update_of("lock"));
    const auto large = rig.ask(light, set_of("b", megabyte));
    rig.round();
    CHECK(rig.is_applied(small));
    rig.round();
    rig.round();
    CHECK(rig.is_applied(large));
}

TEST_CASE("write fairness: little of one token's work is ahead of a new write") {
    Rig rig(small_limits());
    SUBCASE("long transactions") {
        rig.flood(reads_of("lock", 127));
        rig.turn();
        CHECK(rig.queue.committing() <= small_limits().work_max / 128 * 3 / 4);
    }
    SUBCASE("large results") {
        rig.flood(update_of("big"));
        rig.turn();
        CHECK(rig.queue.committing() == small_limits().large_bytes_max / megabyte);
    }
    SUBCASE("results of a value that is still in the log") {
        rig.ask(heavy, set_of("new", megabyte));
        rig.flood(reads_of("new", 4));
        rig.turn();
        CHECK(rig.queue.committing() == 1);
    }
    CHECK(rig.queue.next_turn_ns() != next_turn::at_once);
    rig.node.acknowledge_all();
    CHECK(rig.queue.next_turn_ns() == next_turn::at_once);
}

TEST_CASE("write fairness: a write that waits at the leader is refused before its deadline") {
    Rig rig({.large_bytes_max = megabyte});
    rig.ask(heavy, set_of("a", megabyte));
    rig.ask(heavy, set_of("a", megabyte));
    rig.turn();
    rig.queue.sweep(now + 3750 * ms, 0);
    CHECK(rig.port.done.empty());
    rig.queue.sweep(now + 3751 * ms, 0);
    CHECK(rig.port.only_failure() == Failure::overloaded);
}

TEST_CASE("write fairness: tokens take turns on the way to the leader") {
    Rig rig(small_limits());
    rig.node.follow(rig.node.node.core().term() + 1);
    rig.node.transport.takes_notes = false;
    const std::size_t bytes = 100'000;
    rig.flood(set_of("a", bytes));
    rig.turn();
    rig.ask(light, set_of("b", bytes));
    rig.turn();
    rig.node.transport.takes_notes = true;
    rig.turn();
    CHECK(fsm::sender_of(rig.node.transport.notes.at(1).note.forward_requests(0).command()) ==
          light);
    CHECK(rig.queue.queued() == 0);
}

TEST_CASE("write fairness: a forwarded write that waits long keeps no place for answered ones") {
    Rig rig({.forwarded_max = 2});
    rig.node.follow(rig.node.node.core().term() + 1);
    for (const char* name : {"a", "b", "c"}) {
        rig.ask(light, set_of(name, 1));
    }
    rig.turn();
    rig.reply(2, rig.requests().at(1).id(), v1::ForwardReply::DROPPED);
    rig.queue.sweep(now, 0);
    rig.turn();
    CHECK(rig.queue.queued() == 0);
}

TEST_CASE("write fairness: replies that wait for a follower delay only their user through it") {
    Rig rig;
    rig.node.transport.takes_notes = false;
    for (std::uint64_t id = 1; id <= 100; ++id) {
        rig.forwarded_from(3, id, by(heavy, reads_of("big", 4)));
    }
    for (int i = 0; i < 3; ++i) {
        rig.round();
    }
    CHECK(rig.queue.queued() == 99);
    CHECK(rig.queue.reply_bytes() / megabyte == 4);

    rig.forwarded_from(2, 101, by(heavy, reads_of("big", 4)));
    rig.forwarded_from(3, 102, by(heavy, update_of("lock")));
    rig.forwarded_from(3, 103, by(light, update_of("lock")));
    rig.forwarded_from(3, 104, by(light, reads_of("big", 1)));
    rig.round();
    rig.round();
    CHECK(rig.queue.queued() == 99);
    rig.node.transport.takes_notes = true;
    rig.round();
    for (const std::uint64_t id : {1, 2, 101, 102, 103, 104}) {
        CHECK(rig.is_applied(id));
    }
}

TEST_CASE("write fairness: many users' large replies for one follower are limited together") {
    Rig rig({.reply_bytes_max = 6 * megabyte});
    rig.node.transport.takes_notes = false;
    rig.forwarded_from(3, 1, by(heavy, reads_of("big", 4)));
    rig.round();
    rig.forwarded_from(3, 2, by(light, reads_of("big", 4)));
    rig.round();
    CHECK(rig.queue.queued() == 1);
}

TEST_CASE("write fairness: a tight log stops the heavy writer, with room left for a light one") {
    constexpr std::size_t log_bytes_max = 25U << 20U;
    Rig rig(small_limits(), log_bytes_max);
    // No snapshot ever makes room.
    for (int i = 0; i < 100; ++i) {
        rig.time_ns += Admission::period_ns / 5;
        rig.ask(heavy, set_of("a", megabyte));
        rig.round();
    }
    CHECK(rig.log_bytes() > log_bytes_max / 4 * 3);
    CHECK(rig.log_bytes() < log_bytes_max / 10 * 9);
    const auto large = rig.ask(light, set_of("b", megabyte));
    rig.round();
    CHECK(rig.is_applied(large));
    for (int i = 0; i < 100; ++i) {
        const auto renewal = rig.ask(light, update_of("lock"));
        rig.round();
        REQUIRE(rig.is_applied(renewal));
    }
    std::string remove;
    fsm::encode_delete("lock", 0, remove);
    const auto removal = rig.ask(heavy, remove);
    rig.round();
    CHECK(rig.is_applied(removal));
}

TEST_CASE(
    "write fairness: a delete that already waits passes the puts that a full log then holds") {
    Rig rig({.work_max = 256});
    for (int i = 0; i < 20; ++i) {
        rig.ask(heavy, set_of("a", 60'000));
    }
    std::string remove;
    fsm::encode_delete("lock", 0, remove);
    const auto removal = rig.ask(heavy, remove);
    rig.round();
    REQUIRE(rig.queue.queued() > 10);

    for (int i = 0; i < 3; ++i) {
        rig.admission.start_turn(rig.time_ns, short_disk(), {}, 48 * megabyte);
        rig.queue.start_turn(rig.time_ns);
        rig.node.acknowledge_all();
    }
    CHECK(rig.is_applied(removal));
    CHECK(rig.queue.queued() >= 10);
}

TEST_CASE("write fairness: a follower's disk holds back only what stores anything") {
    Rig rig;
    v1::LogRoom room;
    room.set_bytes_max(80'000);
    SUBCASE("its disk") {
        room.set_is_of_disk(true);
    }
    SUBCASE("its memory") {}
    std::string remove;
    fsm::encode_delete("missing", 0, remove);
    const auto round = [&] {
        rig.admission.on_report(2, room, rig.time_ns);
        rig.round();
    };
    round();
    const auto put = rig.ask(light, set_of("a", 20'000));
    for (int i = 0; i < 150; ++i) {
        rig.ask(heavy, remove);
    }
    for (int i = 0; i < 150; ++i) {
        round();
    }
    CHECK_FALSE(rig.is_applied(put));
    CHECK((rig.queue.queued() == 1) == room.is_of_disk());
}

TEST_CASE("write fairness: a follower reports the last segment that its log may use") {
    Rig rig;
    rig.node.follow(rig.node.node.core().term() + 1);
    rig.node.transport.notes.clear();
    rig.admission.start_turn(rig.time_ns, short_disk(), {}, 32 * megabyte);
    CHECK(rig.node.transport.notes.empty());
    rig.admission.start_turn(rig.time_ns, short_disk(), {}, 40 * megabyte);
    const v1::LogRoom& room = rig.node.transport.notes.at(0).note.log_room();
    CHECK(room.is_of_disk());
    CHECK(room.free_bytes() == 8 * megabyte);
}

TEST_CASE("write fairness: a log far beyond its disk space takes entries only for a new term") {
    Rig rig;
    const auto is_full_at = [&](std::uint64_t bytes) {
        rig.admission.start_turn(rig.time_ns, short_disk(), {}, bytes);
        return rig.admission.is_log_full();
    };
    CHECK_FALSE(is_full_at(70 * megabyte));  // the limit has fallen
    CHECK_FALSE(is_full_at(80 * megabyte));
    CHECK(is_full_at(90 * megabyte));
    rig.node.follow(rig.node.node.core().term() + 1);
    CHECK_FALSE(is_full_at(90 * megabyte));
}

TEST_CASE("write fairness: each time that pacing begins, waiting deletes pass the puts") {
    Rig rig({.work_max = 256});
    const auto paced_rounds = [&] {
        for (int i = 0; i < 3; ++i) {
            rig.admission.start_turn(rig.time_ns, short_disk(), {}, 48 * megabyte);
            rig.queue.start_turn(rig.time_ns);
            rig.node.acknowledge_all();
        }
    };
    for (int i = 0; i < 20; ++i) {
        rig.ask(heavy, set_of("a", 60'000));
    }
    paced_rounds();
    std::string remove;
    fsm::encode_delete("lock", 0, remove);
    const auto removal = rig.ask(heavy, remove);
    SUBCASE("after a turn without pacing") {
        rig.round();
    }
    SUBCASE("after a turn as a follower") {
        rig.node.follow(rig.node.node.core().term() + 1);
        rig.node.transport.takes_notes = false;
        rig.turn();
        rig.node.lead();
    }
    REQUIRE(!rig.is_applied(removal));
    paced_rounds();
    CHECK(rig.is_applied(removal));
    CHECK(rig.queue.queued() >= 10);
}

TEST_CASE("write fairness: a few deletes of each user get into a queue that puts have filled") {
    const WriteQueueLimits limits{.held_max = 640, .held_bytes_max = 8U << 20U};
    Rig rig(limits);
    SUBCASE("by their number") {
        rig.flood(set_of("a", 1));
    }
    SUBCASE("by their bytes") {
        for (const std::size_t bytes : {60'000U, 1000U, 1U}) {
            rig.flood(set_of("a", bytes));
        }
    }
    SUBCASE("beyond a limit that other stores have lowered") {
        rig.flood(set_of("a", 1));
        NodeState busy;
        busy.used.write_bytes = 2 * limits.held_bytes_max - megabyte;
        rig.admission.start_turn(rig.time_ns, busy, {});
        REQUIRE(rig.ask(light, set_of("b", 1))->failure == Failure::overloaded);
    }
    std::string remove;
    fsm::encode_delete(std::string(500, 'n'), 0, remove);
    const std::size_t puts = rig.queue.queued();
    const std::size_t put_bytes = rig.queue.memory_bytes();
    rig.flood(remove);
    CHECK(rig.queue.queued() > puts + 50);
    CHECK(rig.queue.memory_bytes() > put_bytes + limits.extra_bytes_max() / 2);
    CHECK(rig.queue.memory_bytes() < put_bytes + limits.extra_bytes_max());

    remove.clear();
    fsm::encode_delete("lock", 0, remove);
    const auto other = rig.ask(light, remove);
    for (int i = 0; i < 10; ++i) {
        rig.round();
    }
    CHECK(rig.is_applied(other));
    CHECK(!rig.admission.has_tickets());
}

TEST_CASE("write fairness: a follower's full log slows the heavy writer only if it is needed") {
    Rig rig;
    v1::LogRoom room;
    room.set_bytes_max(10 * megabyte);
    const auto round = [&] {
        rig.admission.on_report(2, room, rig.time_ns);
        rig.round();
    };
    round();
    for (int i = 0; i < 3; ++i) {  // a user gets an eighth of the limit
        rig.ask(heavy, set_of("a", megabyte / 2));
    }
    const auto renewal = rig.ask(light, update_of("lock"));
    round();
    round();
    round();
    CHECK(rig.is_applied(renewal));
    CHECK(rig.queue.queued() == 1);
    SUBCASE("it has room again") {
        room.set_free_bytes(5 * megabyte);
        round();
    }
    SUBCASE("it is silent") {
        rig.time_ns += Admission::period_ns;
        rig.round();
    }
    SUBCASE("the other follower catches up") {
        raft::AppendEntriesReply reply;
        reply.header = rig.node.from(3, rig.node.node.core().term());
        reply.match_index = rig.node.node.core().log().last_index();
        rig.node.step(reply);
        round();
    }
    CHECK(rig.queue.queued() == 0);
}

}  // namespace
