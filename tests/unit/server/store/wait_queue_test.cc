#include "server/store/wait/wait_queue.h"

#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/transaction.pb.h"
#include "server/store/next_turn.h"

namespace cairn::server::wait_queue_test {
namespace {

using Reply = v1::WaitNote::Reply;
using Ids = std::vector<std::uint64_t>;

std::string create_of(const std::string& key, const std::string& name = "lock") {
    std::string command;
    fsm::encode_set(name, "holder", std::nullopt, true, command, {key, 7});
    return command;
}

// The queue of node 1, on a state in which "lock" is held.
struct QueueRig {
    QueueRig() {
        std::string raise;
        fsm::encode_version(fsm::latest_version, raise);
        apply(raise);
        apply(create_of("first"));
    }
    ~QueueRig() {
        queue.clear(now_ns);
        CHECK(queue.sender_count() == 0);
    }

    fsm::Output apply(const std::string& command) {
        std::vector<fsm::Event> events;
        fsm::Output output = machine.apply(machine.applied_index() + 1, now_ns, command, events);
        if (output.status == fsm::Status::ok && !output.replayed) {
            queue.on_succeeded(command);
        }
        queue.on_events(events);
        return output;
    }
    void release(const std::string& name = "lock") {
        std::string command;
        fsm::encode_delete(name, 0, command);
        REQUIRE(apply(command).status == fsm::Status::ok);
    }
    void enqueue(std::uint64_t id, const std::string& key, raft::NodeId from = 1,
                 std::int64_t left_ns = 60 * ns_per_s, const std::string& name = "lock",
                 fsm::TokenId sender = 0, bool gives_up = false) {
        v1::WaitNote note;
        v1::WaitNote::Enqueue& request = *note.add_enqueues();
        request.set_id(id);
        request.set_name(name);
        request.set_idempotency_key(key);
        request.set_idempotency_fingerprint(7);
        request.set_left_ns(left_ns);
        request.set_sender(sender);
        request.set_gives_up(gives_up);
        queue.on_note(from, note, ++now_ns);
    }
    void cancel(std::uint64_t id, raft::NodeId from = 1) {
        v1::WaitNote note;
        note.add_cancels(id);
        queue.on_note(from, note, now_ns);
    }
    // Lets the time pass, and returns the ids of the replies of one kind.
    Ids serve(std::int64_t after_ns = 0, Reply::Kind kind = Reply::GRANTED) {
        queue.serve(machine, now_ns += after_ns);
        Ids ids;
        for (const auto& [node, outbox] : std::exchange(queue.outboxes(), {})) {
            for (const Reply& reply : outbox.replies) {
                if (reply.kind() == kind) {
                    ids.push_back(reply.id());
                    last = reply;
                }
            }
        }
        return ids;
    }
    fsm::Output write_granted(const std::string& key) {
        return apply(fsm::with_key_number(create_of(key), last.key_number()));
    }

    std::int64_t now_ns = ns_per_s;
    fsm::StateMachine machine;
    WaitQueue queue{1};
    Reply last;
};

TEST_CASE("wait queue: no count is left of a waiter, however its wait ends") {
    QueueRig rig;
    rig.enqueue(1, "wins", 1, 60 * ns_per_s, "lock", 11);
    rig.enqueue(2, "times out", 1, ns_per_s, "lock", 12);
    rig.enqueue(3, "is canceled", 1, 60 * ns_per_s, "lock", 13);
    rig.enqueue(4, "loses its node", 2, 60 * ns_per_s, "lock", 14);
    rig.enqueue(5, "gives up", 1, 60 * ns_per_s, "lock", 15, true);
    rig.enqueue(6, "ignores its grant", 1, 60 * ns_per_s, "free", 11);
    CHECK(rig.queue.sender_count() == 5);
    rig.serve();
    rig.cancel(3);
    rig.queue.drop(2, rig.now_ns);
    CHECK(rig.serve(2 * ns_per_s, Reply::TIMED_OUT) == Ids{2});
    rig.release();
    CHECK(rig.serve() == Ids{1});
    REQUIRE(rig.write_granted("wins").status == fsm::Status::ok);
    rig.serve();
    CHECK(rig.queue.size() == 0);
    CHECK(rig.queue.sender_count() == 0);
    CHECK(rig.queue.name_count() == 0);
}

TEST_CASE("wait queue: a waiter that loses races goes on, and a repetition finds its success") {
    for (const std::uint64_t lost_count : {std::uint64_t{1}, fsm::key_numbers_max - 1}) {
        QueueRig rig;
        for (std::uint64_t lost = 0; lost < lost_count; ++lost) {
            rig.enqueue(lost, "key");
            rig.release();
            REQUIRE(rig.serve() == Ids{lost});
            rig.apply(create_of("other " + std::to_string(lost)));
            const fsm::Output refusal = rig.write_granted("key");
            CHECK((fsm::is_name_taken(refusal) && !refusal.replayed));
            rig.cancel(lost);  // as its node does after each attempt
            rig.serve();
        }
        rig.enqueue(100, "key");
        rig.release();
        REQUIRE(rig.serve() == Ids{100});
        const fsm::Index index = rig.write_granted("key").index;
        CHECK(rig.machine.get("lock").value().index == index);

        rig.enqueue(101, "key");
        REQUIRE(rig.serve() == Ids{101});
        const fsm::Output again = rig.write_granted("key");
        CHECK((again.status == fsm::Status::ok && again.replayed && again.index == index));
    }
}

TEST_CASE("wait queue: a waiter that has lost a race stays first until its node enqueues it") {
    QueueRig rig;
    rig.enqueue(1, "loses", 2);
    rig.enqueue(2, "next");
    rig.release();
    REQUIRE(rig.serve() == Ids{1});
    rig.apply(create_of("other"));
    REQUIRE(fsm::is_name_taken(rig.write_granted("loses")));
    CHECK(rig.serve().empty());
    rig.release();
    CHECK(rig.serve().empty());

    const auto wins_again = [&rig](const Ids& granted) {
        rig.cancel(1, 2);
        rig.enqueue(1, "loses", 2);
        REQUIRE(rig.serve() == granted);
        CHECK(rig.write_granted("loses").status == fsm::Status::ok);
    };
    SUBCASE("alone") {
        wins_again({1});
    }
    SUBCASE("with a repetition, for which the spent grant is of no use") {
        rig.enqueue(3, "loses", 3);
        CHECK(rig.serve().empty());
        wins_again({1, 3});
    }
    SUBCASE("its node is frozen") {
        rig.queue.serve(rig.machine, rig.now_ns += WaitQueue::grant_ns);
        CHECK(rig.queue.outboxes()[2].has_dropped_all);
        CHECK(rig.serve() == Ids{2});
    }
}

TEST_CASE("wait queue: giving up refuses an attempt that is still on its way") {
    QueueRig rig;
    rig.enqueue(1, "key");
    rig.release();
    REQUIRE(rig.serve() == Ids{1});
    const std::string late = fsm::with_key_number(create_of("key"), rig.last.key_number());
    rig.apply(create_of("other"));
    rig.serve();

    for (const std::uint64_t number : {fsm::give_up_key_number, std::uint64_t{0}}) {
        rig.enqueue(2, "key", 2, 0, "lock", 0, true);
        REQUIRE(rig.serve() == Ids{2});
        CHECK(rig.last.key_number() == number);
        CHECK(fsm::is_name_taken(rig.write_granted("key")));
    }
    rig.release();
    CHECK(fsm::is_name_taken(rig.apply(late)));

    rig.queue.clear(rig.now_ns);  // as a new leader
    rig.serve(100 * ns_per_s);    // the earlier request's node was frozen
    rig.enqueue(3, "key");
    CHECK(rig.serve(0, Reply::TIMED_OUT) == Ids{3});
    rig.enqueue(4, "key", 2, 0, "lock", 0, true);  // a late copy of the give-up
    REQUIRE(rig.serve() == Ids{4});
    CHECK(fsm::is_name_taken(rig.write_granted("key")));
    CHECK(rig.queue.size() == 0);
    CHECK(rig.queue.next_turn_ns() == next_turn::never);
}

TEST_CASE("wait queue: the record of a give-up ends a wait, even if its client then vanishes") {
    QueueRig rig;
    rig.enqueue(1, "key");
    rig.enqueue(2, "other");
    rig.enqueue(3, "key", 2, 0, "lock", 0, true);
    REQUIRE(rig.serve() == Ids{3});
    CHECK(fsm::is_name_taken(rig.write_granted("key")));
    REQUIRE(rig.machine.get("lock").has_value());
    rig.release();
    CHECK(rig.serve() == Ids{2});
}

TEST_CASE("wait queue: a waiter learns at once that a late write with its key has the name") {
    for (const std::uint64_t number : {0U, 1U}) {
        QueueRig rig;
        rig.enqueue(1, "other");
        rig.enqueue(2, "key");
        REQUIRE(rig.serve().empty());
        rig.release();
        const fsm::Index index = rig.apply(fsm::with_key_number(create_of("key"), number)).index;
        REQUIRE(rig.serve() == Ids{2});
        const fsm::Output again = rig.write_granted("key");
        CHECK((again.status == fsm::Status::ok && again.replayed && again.index == index));
    }
}

TEST_CASE("wait queue: a waiter gets the name even if all its numbered keys were refused") {
    QueueRig rig;
    for (std::uint64_t number = 0; number < fsm::key_numbers_max; ++number) {
        rig.apply(fsm::with_key_number(create_of("key"), number));
    }
    rig.enqueue(1, "key");
    rig.release();
    REQUIRE(rig.serve() == Ids{1});
    CHECK(rig.write_granted("key").status == fsm::Status::ok);
}

TEST_CASE("wait queue: a key keeps its position for ten seconds") {
    for (const bool is_in_time : {true, false}) {
        QueueRig rig;
        rig.enqueue(1, "early", 1, ns_per_s);
        rig.enqueue(2, "late");
        REQUIRE(rig.serve(ns_per_s, Reply::TIMED_OUT) == Ids{1});
        CHECK(rig.last.holder_index() == rig.machine.get("lock").value().index);
        rig.serve(is_in_time ? 9 * ns_per_s : 11 * ns_per_s);
        rig.enqueue(3, "early", 2);
        CHECK(rig.serve(0, Reply::RESUMED).size() == (is_in_time ? 1 : 0));
        rig.release();
        CHECK(rig.serve() == Ids{is_in_time ? 3U : 2U});
    }
}

TEST_CASE("wait queue: all requests with one key share a grant, also one that comes during it") {
    QueueRig rig;
    rig.enqueue(1, "key");
    rig.enqueue(2, "other");
    rig.enqueue(3, "key");
    rig.release();
    CHECK(rig.serve() == Ids{1, 3});
    rig.enqueue(4, "key");
    CHECK(rig.serve() == Ids{4});
    rig.cancel(1);
    rig.cancel(3);
    CHECK(rig.serve().empty());
    rig.cancel(4);
    CHECK(rig.serve() == Ids{2});
}

TEST_CASE("wait queue: an unused grant costs a silent node all its turns, and a slow node one") {
    for (const bool is_silent : {true, false}) {
        QueueRig rig;
        rig.enqueue(1, "a", 2);
        rig.enqueue(2, "b", 2);
        rig.enqueue(3, "c", 3);
        rig.release();
        REQUIRE(rig.serve() == Ids{1});
        CHECK(rig.serve(WaitQueue::grant_ns - 1).empty());
        rig.queue.on_heard(is_silent ? 3 : 2, rig.now_ns);
        rig.queue.serve(rig.machine, ++rig.now_ns);
        CHECK(rig.queue.outboxes()[2].has_dropped_all == is_silent);
        CHECK(rig.serve() == Ids{is_silent ? 3U : 2U});
    }
}

TEST_CASE("wait queue: it refuses waiters beyond its limit, and takes more once one has left") {
    QueueRig rig;
    for (std::uint64_t id = 0; id <= WaitQueue::waiters_max; ++id) {
        rig.enqueue(id, std::to_string(id));
    }
    rig.cancel(0);
    rig.enqueue(0, "another");
    CHECK(rig.queue.size() == WaitQueue::waiters_max);
    rig.enqueue(UINT64_MAX, "of another token", 1, ns_per_s, "free", 42);
    const auto& replies = rig.queue.outboxes()[1].replies;
    REQUIRE(replies.size() == 1);
    CHECK((replies[0].kind() == Reply::OVERLOADED && replies[0].id() == WaitQueue::waiters_max));
}

TEST_CASE("create command: a numbered key changes nothing else, in either form") {
    v1::Transaction transaction;
    auto& put = *transaction.add_operations()->mutable_put();
    put.set_name_bytes("\xff");
    put.set_create(true);
    std::string as_transaction;
    fsm::encode_transaction(transaction, as_transaction, {"key", 7});
    for (std::string command : {as_transaction, create_of("key", "\xff")}) {
        fsm::append_sender(42, command);
        const std::string changed = fsm::with_key_number(command, 3);
        const fsm::CreateCommand create = fsm::read_create(changed).value();
        CHECK(
            (create.name == "\xff" && create.sender == 42 && create.idempotency.fingerprint == 7));
        CHECK(create.idempotency.key.ends_with(" 3"));
        CHECK(fsm::is_name_taken(fsm::name_taken_output(create, 5)));
        CHECK(fsm::with_key_number(command, 0) == command);
    }
    *transaction.add_operations()->mutable_put() = put;
    std::string two_puts;
    fsm::encode_transaction(transaction, two_puts);
    std::string plain;
    fsm::encode_set("a", "b", std::nullopt, false, plain);
    for (const std::string& other : {two_puts, plain, std::string(), std::string("\x0a\x7f")}) {
        CHECK(!fsm::read_create(other));
    }
}

}  // namespace
}  // namespace cairn::server::wait_queue_test
