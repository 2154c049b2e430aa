#include "server/store/read/read_service.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "server/store/read/stream_part.h"
#include "server/store/snapshot/new_cluster.h"
#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

TEST_CASE("replica: reads of values, prefixes and the cluster; min_index waits, then times out") {
    Rig rig;
    rig.write(set_command("a1", "x"));
    rig.write(set_command("a2", "y"));
    CHECK(rig.exists("a1"));
    CHECK_FALSE(rig.exists("b"));

    const auto list = rig.submit(List{.prefix = "a", .limit = 1});
    const auto status = rig.submit(GetStatus{});
    rig.settle();
    REQUIRE(list->answer.items.size() == 1);
    CHECK(list->answer.items[0].name == "a1");
    CHECK(list->answer.next == "a1");
    CHECK(status->answer.ready);
    CHECK(status->answer.leader == 1);
    CHECK(status->answer.members.size() == 1);

    rig.port.done.clear();
    const fsm::Index next = rig.replica.summary().applied_index() + 1;
    const auto waiting = rig.submit(Get{.name = "a3", .read = {Consistency::local, next}});
    const auto late = rig.submit(Get{.name = "a3", .read = {Consistency::local, next + 100}}, 300);
    rig.settle();
    CHECK(rig.port.done.empty());
    rig.write(set_command("a3", "z"));
    REQUIRE(rig.port.done.size() == 2);  // the write, then the read
    CHECK(rig.port.done[1] == waiting);
    CHECK(waiting->answer.value);
    rig.pass(400 * ms);
    REQUIRE(rig.port.done.size() == 3);
    CHECK(late->failure == Failure::timeout);
    CHECK(late->served.index == next);
    CHECK(late->served.consistency == Consistency::local);
}

TEST_CASE("replica: a long poll is answered when its value changes, else unchanged at its end") {
    Rig rig;
    rig.write(set_command("a", "1"));
    const fsm::Index index = rig.replica.summary().applied_index();
    // What differs is answered at once.
    const auto other = rig.poll("a", index - 1, 1000);
    const auto set = rig.poll("a", 0, 1000);
    const auto gone = rig.poll("b", 7, 1000);
    CHECK(rig.is_done(other));
    CHECK_FALSE(other->answer.unchanged);
    CHECK(*set->answer.value->bytes == "1");
    CHECK_FALSE(gone->answer.value);
    CHECK_FALSE(gone->answer.unchanged);

    const auto first = rig.poll("a", index, 1000);
    const auto second = rig.poll("a", index, 5000);
    const auto absent = rig.poll("b", 0, 5000);
    const auto late = rig.poll("c", 0, 300);
    rig.write(set_command("aa", "x"));
    rig.pass(280 * ms);
    for (const auto& get : {first, second, absent, late}) {
        CHECK_FALSE(rig.is_done(get));
    }
    rig.pass(50 * ms);
    CHECK(rig.is_done(late));
    CHECK(late->answer.unchanged);
    CHECK_FALSE(late->answer.value);
    rig.write(set_command("a", "2"));
    for (const auto& get : {first, second}) {
        CHECK(rig.is_done(get));
        CHECK_FALSE(get->answer.unchanged);
        CHECK(*get->answer.value->bytes == "2");
        CHECK(get->served.index == get->answer.value->index);
    }
    CHECK_FALSE(rig.is_done(absent));
    rig.write(set_command("b", "x", 100 * ms));
    CHECK(rig.is_done(absent));
    // One that expires is deleted.
    const auto expiring = rig.poll("b", absent->answer.value->index, 5000);
    CHECK_FALSE(rig.is_done(expiring));
    rig.pass(200 * ms);
    CHECK(rig.is_done(expiring));
    CHECK_FALSE(expiring->answer.value);
    CHECK_FALSE(expiring->answer.unchanged);
    rig.pass(10'000 * ms);
    CHECK(rig.port.done.size() == 12);  // each once, and four writes
}

TEST_CASE("replica: a local long poll that knows more than this node ends unchanged") {
    Rig rig({1, 2, 3});
    const auto poll = rig.submit(
        Get{.name = "a", .read = {Consistency::local}, .known_index = 99, .wait_ms = 300});
    rig.pass(250 * ms);
    CHECK_FALSE(rig.is_done(poll));
    rig.pass(100 * ms);
    CHECK(rig.port.only_failure() == Failure::none);
    CHECK(poll->answer.unchanged);
}

TEST_CASE("replica: a list at an index is that of then, waits for what is to come, or is too old") {
    Rig rig({1}, {3, 1U << 20U});
    const auto list_at = [&](fsm::Index at) {
        auto list = rig.submit(List{.at = Moment{at}});
        rig.settle();
        return list;
    };
    rig.write(set_command("a", "1"));
    rig.write(set_command("b", "1"));
    const fsm::Index then = rig.replica.summary().applied_index();
    rig.write(set_command("a", "2"));
    rig.write(set_command("c", "1"));
    const auto past = list_at(then);
    REQUIRE(past->answer.items.size() == 2);
    CHECK(*past->answer.items[0].value.bytes == "1");
    CHECK(past->served.index == then);
    CHECK(past->failure == Failure::none);
    rig.write(set_command("d", "1"));
    CHECK(list_at(then)->failure == Failure::none);
    const auto future = list_at(rig.replica.summary().applied_index() + 1);
    CHECK_FALSE(rig.is_done(future));
    rig.write(set_command("e", "1"));
    CHECK(rig.is_done(future));
    CHECK(future->answer.items.size() == 5);
    CHECK(list_at(then)->failure == Failure::too_old);
}

TEST_CASE("replica: what is as before at the end of a turn is not new to a long poll") {
    Rig rig;
    const auto absent = rig.poll("a", 0, 60'000);
    std::string remove;
    fsm::encode_delete("a", 0, remove);
    rig.host.submit(make_write(set_command("a", "1")), rig.port);
    rig.host.submit(make_write(remove), rig.port);
    rig.settle();
    REQUIRE(rig.port.done.size() == 2);
    CHECK_FALSE(rig.is_done(absent));
    rig.write(set_command("a", "2"));
    CHECK(rig.is_done(absent));
}

TEST_CASE("replica: long polls can be ended, and are bounded") {
    Rig rig;
    const auto end = [&](const AskedPointer<Get>& which, Failure failure) {
        rig.host.submit(EndWait{which, failure}, rig.port);
        rig.settle();
    };
    const auto first = rig.poll("a", 0, 60'000);
    const auto second = rig.poll("a", 0, 60'000);
    end(first, Failure::none);
    CHECK(rig.is_done(first));
    CHECK(first->answer.unchanged);
    CHECK_FALSE(rig.is_done(second));
    end(second, Failure::draining);
    CHECK(second->failure == Failure::draining);
    end(first, Failure::none);  // crossed its answer
    CHECK(rig.port.done.size() == 2);
    // One that isn't confirmed yet is answered when it is.
    const auto early = rig.submit(Get{.name = "a", .wait_ms = 60'000});
    end(early, Failure::none);
    CHECK(rig.is_done(early));
    CHECK(early->answer.unchanged);

    rig.port.done.clear();
    for (int i = 0; i < 10'000; ++i) {
        rig.poll("n" + std::to_string(i % 100), 0, 60'000);
    }
    CHECK(rig.port.done.empty());
    CHECK(rig.poll("a", 0, 1000)->failure == Failure::overloaded);
    rig.host.stop();
    CHECK(rig.port.done.size() == 10'001);
    CHECK(std::count_if(rig.port.done.begin(), rig.port.done.end(), [](const auto& get) {
              return get->failure == Failure::draining;
          }) == 10'000);
}

TEST_CASE("replica: a node that gets no answer from a leader says that it isn't ready") {
    Rig rig({1, 2, 3});
    const auto ask = [&] {
        auto question = rig.submit(GetStatus{}, 50);
        rig.pass(200 * ms);
        REQUIRE(rig.port.done.size() == 1);
        rig.port.done.clear();
        CHECK(question->failure == Failure::none);
        CHECK_FALSE(question->answer.ready);
        return question;
    };
    CHECK(ask()->answer.not_ready_reason == "There is no leader, or it can't be reached.");
    // One that is heard, and doesn't answer.
    raft::AppendEntries heartbeat;
    heartbeat.header = {rig.replica.node().core().options().group, 2, 1, 1};
    rig.host.on_message(heartbeat);
    rig.settle();
    CHECK(ask()->answer.not_ready_reason == "The leader didn't respond in time.");
}

TEST_CASE("replica: reads that waited for earlier rounds begin theirs without another event") {
    Rig rig({1, 2, 3});
    raft::AppendEntries append;
    append.header = {1, 2, 1, 1};
    rig.host.on_message(append);
    for (int i = 0; i < 3; ++i) {
        rig.submit(Get{});
        rig.settle();
    }
    std::vector<raft::ReadId> asked;
    const auto note_requests = [&] {
        for (const raft::Message& message : std::exchange(rig.transport.messages, {})) {
            if (const auto* request = std::get_if<raft::ReadIndexRequest>(&message)) {
                asked.push_back(request->read_id);
            }
        }
    };
    note_requests();
    REQUIRE(asked.size() == 2);
    for (const raft::ReadId id : asked) {
        rig.host.on_message(raft::ReadIndexReply{{1, 2, 1, 1}, id, false, 0});
    }
    rig.host.on_delivered();
    rig.settle();
    note_requests();
    CHECK(asked.size() == 3);
}

TEST_CASE("replica: a read that the leader refuses is retried with pauses, not in a loop") {
    Rig rig({1, 2, 3});
    const auto refuse = [&] {
        std::size_t requests = 0;
        for (const raft::Message& message : std::exchange(rig.transport.messages, {})) {
            if (const auto* request = std::get_if<raft::ReadIndexRequest>(&message)) {
                rig.host.on_message(raft::ReadIndexReply{{1, 2, 1, 1}, request->read_id, true, 0});
                ++requests;
            }
        }
        rig.host.on_delivered();
        return requests;
    };
    raft::AppendEntries append;
    append.header = {1, 2, 1, 1};
    rig.host.on_message(append);
    rig.host.on_delivered();
    rig.settle();
    const auto read = rig.submit(Get{.name = "a"});
    rig.settle();
    std::size_t requests = 0;
    for (int i = 0; i < 100; ++i) {
        requests += refuse();
        rig.settle();
    }
    CHECK(requests == 1);
    rig.pass(10 * ms);
    CHECK(refuse() == 1);
    CHECK_FALSE(rig.is_done(read));
}

TEST_CASE("replica: a stream begins with what is, or goes on where it was, or learns of a gap") {
    fsm::HistoryOptions history;
    history.events_max = 2;
    Rig rig({1}, history);
    rig.write(set_command("a", "1"));
    CHECK(rig.port.batches.empty());  // nobody listens
    const auto fresh = rig.open(std::nullopt);
    REQUIRE(rig.port.opens.size() == 1);
    CHECK(fresh->failure == Failure::none);
    REQUIRE(fresh->present.items.size() == 1);
    CHECK(fresh->applied_index == rig.replica.summary().applied_index());
    rig.port.batches.clear();

    const std::uint64_t place = fresh->applied_index;
    rig.write(set_command("b", "2"));
    REQUIRE(rig.port.batches.size() == 1);
    REQUIRE(rig.port.batches[0]->events.size() == 1);
    CHECK(rig.port.batches[0]->events[0].name == "b");
    CHECK(rig.port.batches[0]->applied_index == place + 1);

    const auto resumed = rig.open(place);
    CHECK_FALSE(resumed->gap);
    REQUIRE(resumed->replay.size() == 1);
    CHECK(resumed->replay[0].name == "b");
    CHECK(resumed->present.items.empty());

    rig.write(set_command("c", "3"));
    rig.write(set_command("d", "4"));
    const auto behind = rig.open(place);
    CHECK(behind->gap);
    CHECK(behind->replay.empty());
    CHECK(behind->present.items.size() == 4);
}

TEST_CASE("replica: a stream catches up in parts: first with changes, then with the next values") {
    Rig rig;
    for (const char* name : {"a", "b", "c", "d"}) {
        rig.write(set_command(name, "1"));
    }
    const std::uint64_t place = rig.replica.summary().applied_index();
    const auto ask = [&](std::optional<std::uint64_t> after_index, const std::string& listed) {
        auto part = std::make_shared<StreamOpen>();
        part->prefix = true;
        if (after_index) {
            part->after = fsm::Cursor{*after_index};
        }
        part->listed = listed;
        part->items_max = 2;
        rig.host.submit(part, rig.port);
        rig.settle();
        return part;
    };
    const auto first = ask(std::nullopt, "");
    CHECK(first->present.next == "b");
    REQUIRE(first->present.items.size() == 2);
    CHECK(first->present.items[1].name == "b");
    rig.write(set_command("a", "2"));
    const auto last = ask(place, "b");
    CHECK(last->present.next.empty());
    CHECK(last->replay.size() == 1);
    REQUIRE(last->present.items.size() == 2);
    CHECK(last->present.items[0].name == "c");
    rig.write(set_command("a", "3"));
    const auto changes = ask(place, "b");
    CHECK(changes->replay.size() == 2);
    CHECK(changes->present.items.empty());
}

TEST_CASE("replica: openings that list many values take turns; one that tells none lists none") {
    Rig rig;
    for (int i = 0; i < 15'000; ++i) {
        rig.host.submit(make_write(set_command("a/" + std::to_string(i), "1")), rig.port);
        if (i % 5000 == 0) {  // one user doesn't get the whole queue
            rig.settle();
        }
    }
    rig.settle();
    std::vector<std::shared_ptr<StreamOpen>> opens;
    const auto open = [&](bool wants_present) {
        auto stream = std::make_shared<StreamOpen>();
        stream->name = "a/";
        stream->prefix = true;
        if (wants_present) {
            stream->listed = "";
        }
        rig.host.submit(stream, rig.port);
        opens.push_back(std::move(stream));
    };
    for (int i = 0; i < 5; ++i) {
        open(true);
    }
    rig.turn_wanted = false;
    std::size_t answered = 0;
    while (answered < 5) {
        rig.host.turn();
        CHECK(rig.port.opens.size() - answered <= 2);
        answered = rig.port.opens.size();
        REQUIRE((answered == 5 || std::exchange(rig.turn_wanted, false)));
    }
    CHECK(rig.port.opens == opens);
    for (const auto& stream : opens) {
        CHECK(stream->present.items.size() == 15'000);
    }
    for (int i = 0; i < 5; ++i) {
        open(false);
    }
    rig.host.turn();
    CHECK(rig.port.opens.size() == 10);
    CHECK(opens.back()->failure == Failure::none);
    CHECK(opens.back()->present.items.empty());
    // Those that were cancelled cost nothing, however many one client leaves behind.
    for (int i = 0; i < 5; ++i) {
        open(true);
        opens.back()->is_cancelled = true;
    }
    rig.host.turn();
    CHECK(rig.port.opens.size() == 15);
    CHECK(opens.back()->present.items.empty());
}

TEST_CASE("replica: a stream of a value that nobody touched knows no gap, however old the cursor") {
    fsm::HistoryOptions history;
    history.events_max = 2;
    Rig rig({1}, history);
    rig.write(set_command("a", "1"));
    const std::uint64_t written = rig.replica.summary().applied_index();
    rig.write(set_command("gone", "1"));
    const std::uint64_t place = rig.replica.summary().applied_index();
    std::string deletion;
    fsm::encode_delete("gone", 0, deletion);
    rig.write(deletion);
    for (int i = 0; i < 9; ++i) {
        rig.write(set_command("other", "x"));
    }
    for (const std::uint64_t since : {written, place}) {
        const auto unchanged = rig.open(since, "a");
        CHECK_FALSE(unchanged->gap);
        CHECK(unchanged->replay.empty());
        CHECK(unchanged->present.items.empty());
        CHECK(unchanged->applied_index > since);
    }
    // Before it was written, or in the middle of that entry: other things may have happened to it.
    const auto before = rig.open(written - 1, "a");
    CHECK(before->gap);
    CHECK(before->present.items.size() == 1);
    CHECK(rig.open(written, "a", 0)->gap);
    // What is not there now may have been deleted, and this was; of a prefix any name may be gone.
    CHECK(rig.open(place, "gone")->gap);
    CHECK(rig.open(place)->gap);
}

TEST_CASE("replica: listeners hear how far the history is, also when nothing happens") {
    Rig rig;
    rig.open(std::nullopt);
    rig.port.batches.clear();
    rig.pass(3500 * ms);
    CHECK(rig.port.batches.size() >= 3);
    CHECK(rig.port.batches.size() <= 4);
    CHECK(rig.port.batches.back()->events.empty());
}

TEST_CASE("replica: a lease read says what it was") {
    raft::CoreOptions options = core_options();
    options.vote_promise_ns = 80 * ms;
    Rig leased({1}, {}, options);
    Rig rig;  // promises nothing, so it has no lease
    for (Rig* one : {&leased, &rig}) {
        one->write(set_command("a", "1"));
        const auto read = one->submit(Get{.name = "a", .read = {Consistency::lease}});
        one->settle();
        REQUIRE(one->port.done.back() == read);
        CHECK(read->failure == Failure::none);
        CHECK(*read->answer.value->bytes == "1");
        CHECK(read->served.consistency ==
              (one == &leased ? Consistency::lease : Consistency::linearizable));
    }
    leased.host.stop();
    const auto late = leased.submit(Get{.read = {Consistency::lease}});
    CHECK(late->failure == Failure::draining);
    CHECK(late->served.consistency == Consistency::lease);
}

TEST_CASE("replica: a leader that stood still has no lease in its first turn") {
    raft::CoreOptions options = core_options();
    options.vote_promise_ns = 80 * ms;
    Rig rig({1, 2, 3}, {}, options);
    const auto answer = [&](raft::Message message) {
        rig.host.on_message(std::move(message));
        rig.host.on_delivered();
        rig.settle();
    };
    const raft::Core& core = rig.replica.node().core();
    const auto header = [&](raft::Term term) { return raft::Header{1, 2, 1, term}; };
    while (core.role() == raft::RoleName::follower) {
        rig.pass(10 * ms);
    }
    answer(raft::RequestVoteReply{header(core.term() + 1), true, true});
    answer(raft::RequestVoteReply{header(core.term()), false, true});
    REQUIRE(core.is_leader());
    const auto hear = [&] {
        rig.pass(20 * ms);
        raft::AppendEntriesReply reply;
        reply.header = header(core.term());
        for (const raft::Message& message : rig.transport.messages) {
            if (const auto* append = std::get_if<raft::AppendEntries>(&message)) {
                reply.read_id = std::max(reply.read_id, append->read_id);
            }
        }
        reply.match_index = core.log().last_index();
        reply.vote_promise_ns = 80 * ms;
        answer(reply);
    };
    hear();
    const auto read = [&] {
        auto get = rig.submit(Get{.read = {Consistency::lease}});
        rig.settle();
        return get;
    };
    CHECK(read()->served.consistency == Consistency::lease);
    REQUIRE(rig.port.done.size() == 1);
    rig.clock.pass(72 * ms);
    CHECK(read()->served.consistency == Consistency::lease);  // undecided, as asked
    CHECK(rig.port.done.size() == 1);
    hear();
    REQUIRE(rig.port.done.size() == 2);
    CHECK(rig.port.done.back()->failure == Failure::none);
    CHECK(rig.port.done.back()->served.consistency == Consistency::linearizable);
}

TEST_CASE("stream resume: nothing happened to a value that was written before the place") {
    const fsm::Value value{fsm::Bytes("x"), 50, 0};
    CHECK(is_unchanged_since(value, {50}, 50));
    CHECK(is_unchanged_since(value, {50}, 1'000'000'000));
    CHECK(is_unchanged_since(value, {70, 3}, 90));
    CHECK_FALSE(is_unchanged_since(value, {49}, 90));
    CHECK_FALSE(is_unchanged_since(value, {50, 1}, 90));
}

TEST_CASE("stream resume: a place in the life of the old cluster says nothing of the new one") {
    const fsm::Value value{fsm::Bytes("x"), 50, 0};
    CHECK_FALSE(is_unchanged_since(value, {60}, 50 + index_leap));
    CHECK_FALSE(is_unchanged_since(value, {1'000'000}, 50 + 3 * index_leap));
    // Another restore of the same backup, a moment earlier.
    CHECK_FALSE(is_unchanged_since(value, {500 * index_leap}, 500 * index_leap + 1000));
    const fsm::Value written_since{fsm::Bytes("x"), 60 + index_leap, 0};
    CHECK(is_unchanged_since(written_since, {70 + index_leap}, 90 + index_leap));
    CHECK_FALSE(is_unchanged_since(written_since, {91 + index_leap}, 90 + index_leap));
}

}  // namespace
