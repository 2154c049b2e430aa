// The etcd API's watch stream, with the real service, hub and state machine. The test decides when
// the hub gets which events.
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "etcdserverpb/rpc.pb.h"
#include "fsm/command.h"
#include "fsm/values/name_range.h"
#include "server/etcd/methods/methods.h"
#include "server/store/read/stream_part.h"
#include "tests/support/etcd_requests.h"
#include "tests/unit/server/support/event_loop.h"
#include "tests/unit/server/support/played_node.h"

namespace cairn::server {
namespace {

using namespace fsm::test;
using etcdserverpb::WatchCreateRequest;
using etcdserverpb::WatchRequest;
using etcdserverpb::WatchResponse;
using Texts = std::vector<std::string>;

WatchCreateRequest watch_of(const std::string& key, const std::string& end = {},
                            fsm::Index start_revision = 0) {
    WatchCreateRequest request;
    request.set_key(key);
    request.set_range_end(end);
    request.set_start_revision(static_cast<std::int64_t>(start_revision));
    return request;
}

std::string event_text(const mvccpb::Event& event) {
    return (event.type() == mvccpb::Event::DELETE ? " -" : " +") + event.kv().key() + "@" +
           std::to_string(event.kv().mod_revision());
}

// "ID at REVISION", and what else it has.
std::string response_text(const WatchResponse& response) {
    std::string text =
        std::to_string(response.watch_id()) + " at " + std::to_string(response.header().revision());
    text += response.created() ? " created" : "";
    text += response.canceled() ? " canceled" : "";
    if (response.compact_revision() != 0) {
        text += " compacted " + std::to_string(response.compact_revision());
    }
    for (const mvccpb::Event& event : response.events()) {
        text += event_text(event);
    }
    return text + (response.fragment() ? " fragment" : "");
}

// The first entry raises the version, so the first write has revision 2.
class WatchBench {
 public:
    explicit WatchBench(const ServiceOptions& options = {})
        : service_(Service::start(loop_.get_executor(), node_, options)) {
        std::string raise;
        fsm::encode_version(fsm::latest_version, raise);
        apply(raise);
        node_.on_submit = [this](const AnyRequest& request) { read(as<ReadRanges>(request)); };
        const auto methods = etcd::methods();
        const auto watch = std::ranges::find(methods, "/watch", &etcd::Method::json_path);
        Context context{.caller = anyone(node_.view().tokens)};
        stream = watch->open({*service_, context});
        stream->on_ready = [this] { is_ready_ = true; };
    }
    ~WatchBench() {
        stream->close();
        CHECK(service_->pool().balance().total() == 0);
        stream.reset();  // it shares the service, whose timers must not outlive the loop
        service_->stop();
        run_ready(loop_);
    }
    WatchBench(const WatchBench&) = delete;
    WatchBench& operator=(const WatchBench&) = delete;

    // Its events wait for publish().
    void apply(const std::string& command) {
        std::vector<fsm::Event> events;
        machine.apply(machine.applied_index() + 1, 1, command, events);
        unpublished_.insert(unpublished_.end(), events.begin(), events.end());
        all_events.insert(all_events.end(), events.begin(), events.end());
        node_.node_view.revision = machine.revision();
    }
    void publish(std::size_t count = SIZE_MAX) {
        const auto end = unpublished_.begin() +
                         static_cast<std::ptrdiff_t>(std::min(count, unpublished_.size()));
        std::vector<fsm::Event> events(unpublished_.begin(), end);
        unpublished_.erase(unpublished_.begin(), end);
        node_.publish(std::move(events), unpublished_.empty() ? machine.applied_index()
                                                              : unpublished_.front().at_index - 1);
    }
    void write(const TxnRequest& txn) {
        apply(etcd_command(txn));
        publish();
    }

    void create(const WatchCreateRequest& create) {
        WatchRequest request;
        *request.mutable_create_request() = create;
        send(request);
    }
    void ask_for_progress() {
        WatchRequest request;
        request.mutable_progress_request();
        send(request);
    }
    void send(const WatchRequest& request) {
        REQUIRE(stream->wants_request());
        stream->take_request(request.SerializeAsString());
        run_ready(loop_);
    }

    // As on a node, the answer comes after all earlier events. False if nobody has asked.
    bool answer_part() {
        service_->charges().serve(std::chrono::steady_clock::now());
        if (parts_answered == node_.opens.size()) {
            return false;
        }
        publish();
        const std::shared_ptr<StreamOpen> open = node_.opens[parts_answered++];
        fill_stream_part(machine, 0, false, *open);
        deliver(*open);
        return true;
    }
    // Like a transport, it asks only after on_ready or a response.
    std::vector<WatchResponse> take(std::size_t count_max = SIZE_MAX) {
        std::vector<WatchResponse> responses;
        while (responses.size() < count_max && std::exchange(is_ready_, false)) {
            if (!stream->next(pieces_)) {
                continue;
            }
            is_ready_ = true;
            if (stream->rest_bytes() == 0) {
                REQUIRE(responses.emplace_back().ParseFromString(std::exchange(pieces_, {})));
            }
        }
        return responses;
    }
    void take_piece() { REQUIRE(stream->next(pieces_)); }
    // Until nothing more comes.
    std::vector<WatchResponse> take_all() {
        std::vector<WatchResponse> all;
        do {
            std::ranges::move(take(), std::back_inserter(all));
        } while (answer_part());
        return all;
    }
    Texts lines() {
        Texts texts;
        std::ranges::transform(take_all(), std::back_inserter(texts), response_text);
        return texts;
    }
    const StreamStatistics& statistics() const { return service_->statistics()->streams; }
    net::io_context& loop() { return loop_; }

    fsm::StateMachine machine;
    std::vector<fsm::Event> all_events;
    std::size_t parts_answered = 0;
    std::shared_ptr<etcd::Stream> stream;

 private:
    void read(Asked<ReadRanges>& ranges) const {
        ranges.answer = std::move(fsm::TxnReader(*ranges.query.txn, machine).reading());
        ranges.served.index = machine.applied_index();
        deliver(ranges);
    }

    net::io_context loop_{1};
    PlayedNode node_;
    std::shared_ptr<Service> service_;
    std::deque<fsm::Event> unpublished_;
    std::string pieces_;  // of the response that has begun
    bool is_ready_ = false;
};

// What a client may conclude from the responses to its watches must be true.
class WatchJudge {
 public:
    explicit WatchJudge(const WatchBench& bench) : bench_(bench) {}

    void expect(const WatchCreateRequest& request) { requests_.push_back(request); }
    void judge(const std::vector<WatchResponse>& responses) {
        for (const WatchResponse& response : responses) {
            CAPTURE(response_text(response));
            judge(response);
        }
    }

    std::int64_t progress = 0;  // of the last answer to a request

 private:
    struct Known {
        WatchCreateRequest request;
        std::int64_t complete = 0;
    };

    void judge(const WatchResponse& response) {
        const std::int64_t revision = response.header().revision();
        REQUIRE_FALSE(response.canceled());
        if (response.created()) {
            const std::int64_t start = requests_.front().start_revision();
            watches_[response.watch_id()] = {requests_.front(), start == 0 ? revision : start - 1};
            requests_.pop_front();
        } else if (response.watch_id() == -1) {
            progress = revision;
            for (auto& [id, watch] : watches_) {
                REQUIRE(advance(watch, revision) == "");
            }
        } else {
            std::string events;
            for (const mvccpb::Event& event : response.events()) {
                events += event_text(event);
            }
            REQUIRE(events == advance(watches_.at(response.watch_id()), revision));
        }
    }

    // Returns the events that it passes.
    std::string advance(Known& watch, std::int64_t revision) const {
        REQUIRE(revision >= watch.complete);
        std::string events;
        for (const fsm::Event& event : bench_.all_events) {
            if (std::cmp_greater(event.at_index, watch.complete) &&
                std::cmp_less_equal(event.at_index, revision) &&
                fsm::range_of(watch.request).contains(event.name)) {
                events += (event.kind == fsm::Event::Kind::deleted ? " -" : " +") + event.name +
                          "@" + std::to_string(event.at_index);
            }
        }
        watch.complete = revision;
        return events;
    }

    const WatchBench& bench_;
    std::deque<WatchCreateRequest> requests_;
    std::map<std::int64_t, Known> watches_;
};

std::shared_ptr<Pool> events_pool(std::size_t bytes_max) {
    return std::make_shared<Pool>(PoolLimits{.events_bytes_max = bytes_max});
}

std::string random_write(std::mt19937_64& random) {
    const std::string prefix(1, "abc"[random() % 3]);
    const auto lease = static_cast<std::int64_t>(1 + random() % 2);
    const std::string commands[] = {
        etcd_command(many_puts(prefix, static_cast<int>(random() % 4), 1)),
        etcd_command(many_puts(prefix, 0, static_cast<int>(1 + random() % 8))),
        etcd_command(many_puts(prefix, 2, 3, "x", lease)),
        etcd_command(txn_of({delete_op(prefix, "c00002")})),
        grant_command(lease),
        revoke_command(lease)};
    return commands[random() % std::size(commands)];
}

// Returns how often a subscription overflowed.
std::uint64_t watch_at_random(std::uint64_t seed) {
    CAPTURE(seed);
    std::mt19937_64 random(seed);
    // Some revisions are larger than a part, and than the pool.
    WatchBench bench({.streams = {.part_items_max = 1 + random() % 6},
                      .pool = events_pool(3000 + random() % 8000)});
    WatchJudge judge(bench);
    const std::pair<std::string, std::string> ranges[] = {
        {"a", "b"}, {zero_byte, zero_byte}, {"b00002", ""}, {"a00003", "c00001"}};
    std::size_t watches = 0;
    for (int step = 0; step < 300; ++step) {
        const std::uint64_t kind = random() % 20;
        if (kind < 5) {
            bench.apply(random_write(random));
        } else if (kind < 10) {
            bench.publish(random() % 8);
        } else if (kind < 13) {
            bench.answer_part();
        } else if (kind < 18 || !bench.stream->wants_request()) {
            judge.judge(bench.take(1 + random() % 4));
        } else if (watches == 0 || (watches < 5 && random() % 3 == 0)) {
            const auto& [key, end] = ranges[random() % std::size(ranges)];
            const fsm::Index start = random() % 2 * (1 + random() % bench.machine.revision());
            judge.expect(watch_of(key, end, start));
            bench.create(watch_of(key, end, start));
            ++watches;
        } else {
            bench.ask_for_progress();
        }
    }
    bench.publish();
    judge.judge(bench.take_all());
    bench.ask_for_progress();
    judge.judge(bench.take_all());
    CHECK(std::cmp_equal(judge.progress, bench.machine.revision()));
    return bench.statistics().overflowed.value();
}

}  // namespace

TEST_CASE("etcd watch: revisions are whole and progress is true, however events and parts arrive") {
    std::uint64_t overflows = 0;
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        overflows += watch_at_random(seed);
    }
    CHECK(overflows > 40);
}

TEST_CASE("etcd watch: a revision that the hub gets in parts waits for its end") {
    WatchBench bench;
    bench.create(watch_of("a", "b"));
    CHECK(bench.lines() == Texts{"0 at 1 created"});
    bench.apply(etcd_command(txn_of({put_op("a1"), put_op("a2"), put_op("other")})));
    bench.ask_for_progress();
    for (int part = 0; part < 2; ++part) {
        bench.publish(1);
        CHECK(bench.lines().empty());
    }
    bench.publish();  // nothing for this watch
    CHECK(bench.lines() == Texts{"0 at 2 +a1@2 +a2@2", "-1 at 2"});
}

TEST_CASE("etcd watch: progress reaches the revision of other keys without another write") {
    WatchBench bench;
    bench.ask_for_progress();
    CHECK(bench.lines().empty());  // as in etcd
    bench.create(watch_of("a"));
    bench.create(watch_of("b"));
    bench.lines();
    bench.write(txn_of({put_op("other")}));
    bench.apply(grant_command(1));
    bench.publish();
    CHECK(bench.lines().empty());
    bench.ask_for_progress();
    CHECK(bench.lines() == Texts{"-1 at 2"});

    bench.create(watch_of("a", "", 6));
    bench.ask_for_progress();
    CHECK(bench.lines() == Texts{"2 at 2 created"});
    for (int count = 0; count < 3; ++count) {
        bench.write(txn_of({put_op("a")}));
    }
    bench.ask_for_progress();
    Texts lines = bench.lines();
    REQUIRE(lines.size() == 3);
    CHECK(lines.back() == "-1 at 6");
    std::ranges::sort(lines);
    CHECK(lines == Texts{"-1 at 6", "0 at 6 +a@4 +a@5 +a@6", "2 at 6 +a@6"});
}

TEST_CASE("etcd watch: progress that was asked for earlier isn't below the start of a new watch") {
    WatchBench bench;
    bench.create(watch_of("a"));
    bench.lines();
    bench.ask_for_progress();
    bench.apply(etcd_command(txn_of({put_op("b")})));
    bench.create(watch_of("b"));
    CHECK(bench.lines() == Texts{"1 at 2 created", "-1 at 2"});
}

TEST_CASE("etcd watch: only a quiet watch with progress_notify gets progress unasked") {
    WatchBench bench({.etcd_progress_interval_ms = 1});
    WatchCreateRequest notified = watch_of("a");
    notified.set_progress_notify(true);
    bench.create(watch_of("a"));
    bench.create(notified);
    bench.lines();
    bench.write(txn_of({put_op("other")}));
    Texts lines;
    run_until(bench.loop(), [&] { return !(lines = bench.lines()).empty(); });
    CHECK(lines == Texts{"1 at 2"});
}

TEST_CASE("etcd watch: a large revision comes in fragments if the client allows that") {
    WatchBench bench;
    WatchCreateRequest in_fragments = watch_of("a", "b");
    in_fragments.set_fragment(true);
    bench.create(in_fragments);
    bench.create(watch_of("a", "b"));
    bench.lines();
    bench.write(many_puts("a", 0, 3, std::string(700'000, 'x')));
    Texts lines = bench.lines();
    const auto first = std::ranges::find(lines, "0 at 2 +a00000@2 +a00001@2 fragment");
    REQUIRE(lines.end() - first >= 2);
    CHECK(first[1] == "0 at 2 +a00002@2");
    lines.erase(first, first + 2);
    CHECK(lines == Texts{"1 at 2 +a00000@2 +a00001@2 +a00002@2"});
}

TEST_CASE("etcd watch: a response whose events are dropped halfway goes on from the history") {
    WatchBench bench({.pool = events_pool(1'000'000)});
    bench.create(watch_of("a", "b"));
    bench.lines();
    const std::string value(100'000, 'x');
    bench.write(many_puts("a", 0, 3, value));
    bench.take_piece();
    bench.take_piece();
    REQUIRE(bench.stream->rest_bytes() > value.size());
    SUBCASE("which has them") {
        bench.write(txn_of({put_op("a", std::string(900'000, 'x'))}));
        CHECK(bench.lines() == Texts{"0 at 2 +a00000@2 +a00001@2 +a00002@2", "0 at 3 +a@3"});
    }
    SUBCASE("or is broken off") {
        bench.machine.limit_history({.events_max = 1});
        bench.write(txn_of({put_op("a", std::string(900'000, 'x'))}));
        CHECK(bench.lines().empty());
        REQUIRE(bench.stream->end());
        CHECK(bench.stream->end()->code == GrpcCode::unavailable);
    }
    CHECK(bench.statistics().overflowed.value() > 0);
}

TEST_CASE("etcd watch: events have previous values if asked, and filters leave some out") {
    WatchBench bench;
    bench.write(txn_of({put_op("a", "first")}));
    bench.write(txn_of({put_op("a", "second")}));
    bench.write(txn_of({delete_op("a")}));
    WatchCreateRequest request = watch_of("a", "", 2);
    request.set_prev_kv(true);
    bench.create(request);
    const auto events = bench.take_all().at(1).events();
    REQUIRE(events.size() == 3);
    CHECK_FALSE(events[0].has_prev_kv());
    CHECK(events[1].prev_kv().SerializeAsString() == events[0].kv().SerializeAsString());
    CHECK(events[2].prev_kv().SerializeAsString() == events[1].kv().SerializeAsString());
    CHECK((events[1].kv().version() == 2 && events[1].kv().create_revision() == 2));
    CHECK((events[2].kv().version() == 0 && events[2].kv().value().empty()));

    request.add_filters(WatchCreateRequest::NOPUT);
    bench.create(request);
    CHECK(bench.lines() == Texts{"1 at 4 created", "1 at 4 -a@4"});
    request.set_filters(0, WatchCreateRequest::NODELETE);
    bench.create(request);
    CHECK(bench.lines() == Texts{"2 at 4 created", "2 at 4 +a@2 +a@3"});
}

TEST_CASE("etcd watch: one that starts too early is compacted, and the stream goes on") {
    WatchBench bench;
    for (int count = 0; count < 4; ++count) {
        bench.write(txn_of({put_op("a")}));
    }
    bench.apply(compact_command(3));
    bench.create(watch_of("a", "", 2));
    bench.create(watch_of("a", "", 3));
    CHECK(bench.lines() == Texts{"0 at 5 created", "0 at 5 canceled compacted 3", "1 at 5 created",
                                 "1 at 5 +a@3 +a@4 +a@5"});
    bench.machine.limit_history({.events_max = 1});
    bench.create(watch_of("a", "", 4));
    bench.create(watch_of("a", "", 5));
    CHECK(bench.lines() ==
          Texts{"2 at 5 created", "2 at 5 canceled compacted 5", "3 at 5 created", "3 at 5 +a@5"});
    CHECK_FALSE(bench.stream->end());
}

TEST_CASE("etcd watch: one that falls behind the history is compacted, without half a revision") {
    WatchBench bench({.pool = events_pool(4000)});
    bench.machine.limit_history({.events_max = 4});
    bench.create(watch_of("a", "b"));
    bench.lines();
    bench.write(txn_of({put_op("a")}));
    bench.apply(etcd_command(many_puts("a", 0, 20)));
    bench.publish(2);
    CHECK(bench.lines() == Texts{"0 at 2 +a@2"});
    bench.publish();
    CHECK(bench.lines() == Texts{"0 at 3 canceled compacted 4"});
    bench.write(txn_of({put_op("a")}));
    CHECK(bench.lines().empty());
}

TEST_CASE("etcd watch: a large revision that leaves the history while it is measured isn't sent") {
    for (int parts = 1; parts <= 3; ++parts) {
        WatchBench bench({.streams = {.part_items_max = 2}});
        bench.write(many_puts("a", 0, 5));
        bench.create(watch_of("a", "b", 2));
        REQUIRE(bench.take().size() == 1);
        bench.ask_for_progress();
        for (int part = 0; part < parts; ++part) {
            REQUIRE(bench.answer_part());
            CHECK(bench.take().empty());
        }
        bench.machine.limit_history({.events_max = 1});
        bench.write(txn_of({put_op("other")}));
        CHECK(bench.lines() == Texts{"0 at 3 canceled compacted 3"});
    }
}

TEST_CASE("etcd watch: ids are counted or chosen, and a refused or canceled watch sends nothing") {
    WatchBench bench;
    WatchCreateRequest chosen = watch_of("a");
    chosen.set_watch_id(1);
    for (const WatchCreateRequest& request :
         {chosen, chosen, watch_of("b", "a"), watch_of("b"), watch_of("b")}) {
        bench.create(request);
    }
    WatchRequest cancel;
    cancel.mutable_cancel_request()->set_watch_id(1);
    bench.send(cancel);
    bench.send(cancel);
    CHECK(bench.lines() == Texts{"1 at 1 created", "-1 at 1 created canceled",
                                 "-1 at 1 created canceled", "0 at 1 created", "2 at 1 created",
                                 "1 at 1 canceled"});
    bench.write(txn_of({put_op("a")}));
    CHECK(bench.lines().empty());
    bench.stream->take_request("\xff");
    REQUIRE(bench.stream->end());
    CHECK(bench.stream->end()->code != GrpcCode::ok);
}

TEST_CASE("etcd watch: a long history of other keys needs only one part") {
    WatchBench bench;
    bench.write(txn_of({put_op("a")}));
    const std::string others = etcd_command(many_puts("other", 0, 125));
    for (int count = 0; count < 99; ++count) {
        bench.apply(others);
    }
    TxnRequest last = many_puts("other", 0, 126);
    *last.mutable_success(0) = put_op("a1");
    *last.mutable_success(125) = put_op("a2");
    bench.write(last);
    bench.create(watch_of("a", "b", 2));
    bench.ask_for_progress();
    CHECK(bench.lines() == Texts{"0 at 102 created", "0 at 102 +a@2 +a1@102 +a2@102", "-1 at 102"});
    CHECK(bench.parts_answered == 1);
}

}  // namespace cairn::server
