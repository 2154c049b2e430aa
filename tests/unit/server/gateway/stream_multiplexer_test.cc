#include "server/gateway/streams/stream_multiplexer.h"

#include <chrono>
#include <exception>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "cairn/server/v1/stream.pb.h"
#include "fsm/command.h"
#include "fsm/state_machine.h"
#include "server/store/read/stream_part.h"
#include "tests/unit/server/support/event_loop.h"
#include "tests/unit/server/support/played_node.h"

namespace cairn::server {
namespace {

using json = nlohmann::json;

// The real state machine at once, or when the test says so.
struct MachineBackend : PlayedNode {
    MachineBackend() {
        on_submit = [this](const AnyRequest& request) {
            if (!is_holding) {
                carry_out(request);
            }
        };
        on_open = [this](StreamOpen& open) {
            if (!is_holding) {
                serve(open);
            }
        };
    }

    void carry_out(const AnyRequest& request) {
        if (is<Write>(request)) {
            Asked<Write>& write = as<Write>(request);
            write.failure = failure;
            write.answer.output =
                failure == Failure::none ? apply(write.query.command) : fsm::Output();
            deliver(write);
        } else {
            Asked<Get>& get = as<Get>(request);
            get.failure = failure;
            if (const auto value = machine.get(get.query.name)) {
                get.answer.value = *value;
            }
            deliver(get);
        }
    }

    void serve(StreamOpen& open) const {
        open.failure = failure;
        fill_stream_part(machine, 0, false, open);
        open.on_done();
    }

    fsm::Output apply(const std::string& command) {
        return machine.apply(machine.applied_index() + 1, 1'000'000'000, command, events);
    }

    // As another client.
    void set(const std::string& name, const std::string& value) {
        std::string command;
        fsm::encode_set(name, value, std::nullopt, false, command);
        apply(command);
    }

    // Tells the streams what was written since.
    void publish() { PlayedNode::publish(std::exchange(events, {}), machine.applied_index()); }

    fsm::StateMachine machine;
    std::vector<fsm::Event> events;
    Failure failure = Failure::none;
    bool is_holding = false;
};

struct Played {
    explicit Played(const MultiplexLimits& limits = {},
                    StreamEncoding encoding = StreamEncoding::json,
                    const PoolLimits& pool_limits = {})
        : service(context.get_executor(), backend, {.pool = std::make_shared<Pool>(pool_limits)}),
          multiplexer(service, {.caller = anyone()}, limits, encoding) {
        multiplexer.on_ready = [this] { ++wakes; };
    }
    ~Played() {
        multiplexer.detach();
        service.stop();
        run_ready(context);
    }
    Played(const Played&) = delete;
    Played& operator=(const Played&) = delete;

    // Returns the close code; 0: none.
    int receive(const std::string& bytes, bool is_text) {
        std::optional<int> code;
        net::co_spawn(
            context.get_executor(), multiplexer.receive(nullptr, bytes, is_text),
            [&](const std::exception_ptr& error, const std::optional<CloseReason>& reason) {
                CHECK_FALSE(error);
                code = reason ? reason->code : 0;
            });
        run_until(context, [&] { return code.has_value(); });
        run_ready(context);
        return code.value();
    }

    void say(const std::string& text) { CHECK(receive(text, true) == 0); }

    std::vector<std::string> take_payloads() {
        run_ready(context);
        std::vector<std::string> all;
        while (const std::optional<Outgoing> message = multiplexer.take()) {
            all.push_back(message->prefix + std::string(message->rest));
        }
        return all;
    }

    std::vector<json> take() {
        std::vector<json> all;
        for (const std::string& payload : take_payloads()) {
            all.push_back(json::parse(payload));
        }
        return all;
    }

    json ask(const std::string& text) {
        say(text);
        const std::vector<json> all = take();
        REQUIRE(all.size() == 1);
        return all.front();
    }

    net::io_context context;
    MachineBackend backend;
    Service service;
    StreamMultiplexer multiplexer;
    int wakes = 0;
};

std::string code_of(const json& answer) {
    return answer.at("error").at("code");
}

}  // namespace

TEST_CASE("multiplexer: commands are those of POST, with their id") {
    Played socket;
    json answer = socket.ask(R"({"id":1,"name":"a","input":{"set":{"value":"aGk="}}})");
    CHECK(answer == json{{"id", 1}, {"output", {{"set", {{"index", "1"}}}}}});
    CHECK(socket.wakes > 0);
    answer = socket.ask(R"({"id":2,"name":"a","input":{"get":{}}})");
    CHECK(answer ==
          json{{"id", 2}, {"output", {{"get", {{"value", {{"value", "aGk="}, {"index", "1"}}}}}}}});
    answer =
        socket.ask(R"({"id":3,"name":"a","input":{"update":{"value":"aGk=","prevIndex":"7"}}})");
    CHECK(answer.at("id") == 3);
    CHECK(code_of(answer) == "CONFLICT");
    CHECK(answer.at("error").at("current_index") == 1);
    CHECK(answer.at("error").at("outcome") == "not_applied");
    CHECK(answer.count("output") == 0);
    answer = socket.ask(R"({"id":18446744073709551615,"name":"b","input":{"delete":{}}})");
    CHECK(answer.at("id") == UINT64_MAX);
    CHECK(code_of(answer) == "NOT_FOUND");
}

TEST_CASE("multiplexer: a bad message answers a problem under its id, and nothing ends") {
    Played socket;
    const struct {
        const char* text;
        json id;
    } cases[] = {
        {"", nullptr},
        {"no json", nullptr},
        {"[1]", nullptr},
        {"{}", nullptr},
        {R"({"name":"a","input":{"get":{}}})", nullptr},
        {R"({"id":"x","name":"a","input":{"get":{}}})", nullptr},
        {R"({"id":-1,"name":"a","input":{"get":{}}})", nullptr},
        {R"({"id":4})", 4},
        {R"({"id":4,"nonsense":{}})", 4},
        {R"({"id":4,"name":"a","input":{}})", 4},
        {R"({"id":4,"name":"a","input":{"set":{"value":"%%%"}}})", 4},
        {R"({"id":4,"name":"a","input":{"set":{"ttl":"-1s"}}})", 4},
        {R"({"id":4,"name":"a","input":{"watch":{}}})", 4},
        {R"({"id":4,"name":"a","input":{"events":{}}})", 4},
        {R"({"id":4,"input":{"get":{}}})", 4},
        {R"({"id":4,"name":"a","name_base64":"/w==","input":{"get":{}}})", 4},
        {R"({"id":4,"name":"a","input":{"get":{}},"timeout":"soon"})", 4},
        {R"({"id":4,"name":"a","input":{"get":{}},"timeout":"2h"})", 4},
        {R"({"id":4,"name":"a","input":{"set":{}},"idempotency_key":"a b"})", 4},
        {R"({"id":4,"name":"a","input":{"set":{"value":""},"set":{"value":""}}})", 4},
        {R"({"name":"a","input":{"update":{"prevIndex":"1","prev_index":"5"}},"id":4})", 4},
        {R"({"id":4,"name":"a","input":{"set":{}},"name":"b"})", 4},
        {R"({"id":4,"name":"a","input":{"set":{}},"id":5})", nullptr},
        {R"({"nonsense":[{}],"id":4})", 4},
        {R"({"id":4,"name":"a","input":{"set":{}})", nullptr},
        {R"({"id":4,"subscribe":{"name":"a"}})", 4},
        {R"({"id":4,"subscribe":{"name":"a","kind":"wtch"}})", 4},
        {R"({"id":4,"subscribe":{"name":"","kind":"watch"}})", 4},
        {R"({"id":4,"subscribe":{"name":"a","name_base64":"/w==","kind":"watch"}})", 4},
        {R"({"id":4,"subscribe":{"name":"a","kind":"watch","cursor":"x"}})", 4},
    };
    for (const auto& one : cases) {
        CAPTURE(one.text);
        const json answer = socket.ask(one.text);
        CHECK(answer.at("id") == one.id);
        CHECK(code_of(answer) == "INVALID");
        CHECK(answer.at("error").at("status") == 400);
    }
    CHECK(socket.backend.requests.empty());
    CHECK(socket.service.stream_count() == 0);
    CHECK(code_of(socket.ask(R"({"id":4,"unsubscribe":{}})")) == "NOT_FOUND");
    CHECK(socket.ask(R"({"id":4,"name":"a","input":{"set":{"value":""}}})").count("output") == 1);
}

TEST_CASE("multiplexer: what is not the subprotocol's kind of message ends the socket") {
    Played text;
    CHECK(text.receive("{}", false) == close_code::unsupported_data);
    Played binary({}, StreamEncoding::protobuf);
    CHECK(binary.receive("{}", true) == close_code::unsupported_data);
}

TEST_CASE("multiplexer: subscriptions tell theirs under their id, until they are ended") {
    Played socket;
    socket.ask(R"({"id":1,"name":"a","input":{"set":{"value":"aGk="}}})");
    socket.backend.publish();
    json answer = socket.ask(R"({"id":5,"subscribe":{"name":"a","kind":"watch"}})");
    CHECK(answer == json{{"id", 5},
                         {"type", "value"},
                         {"name", "a"},
                         {"value", "hi"},
                         {"index", 1},
                         {"cursor", "1"}});
    answer = socket.ask(R"({"id":6,"subscribe":{"name":"","kind":"events","prefix":true}})");
    CHECK(answer == json{{"id", 6}, {"type", "subscribed"}, {"cursor", "1"}});
    socket.ask(R"({"id":1,"name":"a","input":{"set":{"value":"eW8="}}})");
    socket.ask(R"({"id":1,"name":"b","input":{"set":{"value":"eW8="}}})");
    socket.backend.publish();
    std::map<int, std::vector<std::string>> told;
    for (const json& message : socket.take()) {
        told[message.at("id")].push_back(message.at("type").get<std::string>() +
                                         message.at("name").get<std::string>());
    }
    CHECK(told ==
          std::map<int, std::vector<std::string>>{{5, {"valuea"}}, {6, {"updateda", "createdb"}}});
    answer = socket.ask(R"({"id":6,"unsubscribe":{}})");
    CHECK(answer == json{{"id", 6}, {"type", "unsubscribed"}, {"cursor", "3"}});
    CHECK(socket.service.stream_count() == 1);
    socket.ask(R"({"id":1,"name":"b","input":{"set":{"value":"eW8="}}})");
    socket.backend.publish();
    CHECK(socket.take().empty());
    // The id is free again, and the cursor resumes.
    socket.backend.is_holding = true;
    socket.say(R"({"id":6,"subscribe":{"name":"b","kind":"events","cursor":"3"}})");
    CHECK(socket.backend.opens.back()->after.value().index == 3);
}

TEST_CASE("multiplexer: an id in use is refused, and what it stands for goes on") {
    Played socket;
    socket.backend.is_holding = true;
    socket.say(R"({"id":1,"name":"a","input":{"set":{"value":"aGk="}}})");
    socket.say(R"({"id":2,"subscribe":{"name":"a","kind":"events"}})");
    for (const char* text : {R"({"id":1,"name":"a","input":{"get":{}}})",
                             R"({"id":1,"subscribe":{"name":"a","kind":"watch"}})",
                             R"({"id":2,"name":"a","input":{"get":{}}})",
                             R"({"id":2,"subscribe":{"name":"a","kind":"watch"}})"}) {
        CHECK(code_of(socket.ask(text)) == "INVALID");
    }
    CHECK(socket.backend.requests.size() == 1);
    CHECK(socket.backend.opens.size() == 1);
    socket.backend.carry_out(socket.backend.requests[0]);
    CHECK(socket.take().at(0).at("id") == 1);
    socket.backend.opens[0]->applied_index = 1;
    socket.backend.opens[0]->on_done();
    CHECK(socket.take().at(0).at("type") == "subscribed");
}

TEST_CASE("multiplexer: there are only so many subscriptions and commands") {
    MultiplexLimits limits;
    limits.subscriptions_max = 1;
    limits.commands_max = 1;
    Played socket(limits);
    socket.backend.is_holding = true;
    socket.say(R"({"id":1,"subscribe":{"name":"a","kind":"watch"}})");
    CHECK(code_of(socket.ask(R"({"id":2,"subscribe":{"name":"a","kind":"watch"}})")) ==
          "OVERLOADED");
    socket.say(R"({"id":3,"name":"a","input":{"set":{}}})");
    const json answer = socket.ask(R"({"id":4,"name":"a","input":{"set":{}}})");
    CHECK(code_of(answer) == "OVERLOADED");
    CHECK(answer.at("error").at("outcome") == "not_applied");
    // One that is done makes room.
    socket.backend.carry_out(socket.backend.requests[0]);
    CHECK(socket.take().at(0).at("id") == 3);
    socket.say(R"({"id":4,"name":"a","input":{"set":{}}})");
    CHECK(socket.take().empty());
    CHECK(socket.ask(R"({"id":1,"unsubscribe":{}})") == json{{"id", 1}, {"type", "unsubscribed"}});
    socket.say(R"({"id":2,"subscribe":{"name":"a","kind":"watch"}})");
    CHECK(socket.take().empty());
}

TEST_CASE("multiplexer: subscriptions that were too slow get what they missed from history") {
    Played socket({}, StreamEncoding::json, {.events_bytes_max = 100});
    socket.ask(R"({"id":1,"subscribe":{"name":"a","kind":"events"}})");
    socket.ask(R"({"id":2,"subscribe":{"name":"a","kind":"watch"}})");
    // Written beside this socket, so that nothing is taken meanwhile.
    for (int i = 0; i < 4; ++i) {
        socket.backend.set("a", std::to_string(i));
    }
    socket.backend.publish();
    CHECK(socket.service.statistics()->streams.overflowed.value() == 2);
    std::map<int, std::string> told;
    for (int turn = 0; turn < 3; ++turn) {
        for (const json& message : socket.take()) {
            told[message.at("id")] += message.at("value").get<std::string>();
        }
        socket.service.charges().serve({});
    }
    CHECK(told == std::map<int, std::string>{{1, "0123"}, {2, "3"}});
    CHECK(socket.service.stream_count() == 2);
}

TEST_CASE("multiplexer: a subscription that can't go on ends alone, with its cursor") {
    Played socket;
    for (const char* name : {"a/1", "a/2", "a/3"}) {
        socket.backend.set(name, "v");
    }
    socket.backend.events.clear();
    socket.say(R"({"id":1,"subscribe":{"name":"a/","prefix":true,"kind":"watch"}})");
    socket.backend.failure = Failure::overloaded;
    socket.backend.lose_history();
    const std::vector<json> told = socket.take();
    REQUIRE(told.size() == 5);
    CHECK(told[2].at("name") == "a/3");
    CHECK(told[3].at("type") == "synced");
    CHECK(code_of(told[4]) == "OVERLOADED");
    CHECK(told[4].at("cursor") == "3");
    CHECK(socket.service.stream_count() == 0);
}

TEST_CASE("multiplexer: a stream that can't be opened is a problem under its id") {
    Played socket;
    socket.backend.failure = Failure::no_leader;
    const json answer = socket.ask(R"({"id":1,"subscribe":{"name":"a","kind":"watch"}})");
    CHECK(answer.at("id") == 1);
    CHECK(code_of(answer) == "UNAVAILABLE");
    CHECK(socket.service.stream_count() == 0);
    const json write = socket.ask(R"({"id":1,"name":"a","input":{"set":{}}})");
    CHECK(code_of(write) == "UNAVAILABLE");
}

TEST_CASE("multiplexer: an unknown outcome says so") {
    Played socket;
    socket.backend.failure = Failure::unknown;
    CHECK(socket.ask(R"({"id":1,"name":"a","input":{"set":{}}})").at("error").at("outcome") ==
          "unknown");
    CHECK(socket.ask(R"({"id":1,"name":"a","input":{"get":{}}})").at("error").count("outcome") ==
          0);
}

TEST_CASE("multiplexer: a command with an idempotency key is done once") {
    Played socket;
    const std::string text =
        R"({"id":1,"name":"a","input":{"set":{"value":"aGk="}},"idempotencyKey":"k"})";
    CHECK(socket.ask(text) == json{{"id", 1}, {"output", {{"set", {{"index", "1"}}}}}});
    CHECK(socket.ask(text) ==
          json{{"id", 1}, {"replayed", true}, {"output", {{"set", {{"index", "1"}}}}}});
    CHECK(code_of(socket.ask(R"({"id":1,"name":"b","input":{"set":{}},"idempotency_key":"k"})")) ==
          "IDEMPOTENCY_MISMATCH");
    socket.say(R"({"id":1,"name":"b","input":{"set":{}},"timeout":"1.5s"})");
    CHECK(as<Write>(socket.backend.requests.back()).timeout_ms == 1500);
}

TEST_CASE("multiplexer: reads are refused while answers pile up, and nothing more is received") {
    MultiplexLimits limits;
    limits.answer_bytes_max = 100;
    Played socket(limits);
    socket.ask(R"({"id":1,"name":"a","input":{"set":{"value":"aGk="}}})");
    CHECK_FALSE(socket.multiplexer.is_full());
    for (int i = 0; i < 3; ++i) {
        socket.say(R"({"id":1,"name":"a","input":{"get":{}}})");
    }
    CHECK(socket.multiplexer.is_full());
    const std::vector<json> all = socket.take();
    REQUIRE(all.size() == 3);
    CHECK(all[0].count("output") == 1);
    CHECK(code_of(all[2]) == "OVERLOADED");
    CHECK_FALSE(socket.multiplexer.is_full());
}

TEST_CASE("multiplexer: subscriptions take turns") {
    Played socket;
    socket.say(R"({"id":1,"subscribe":{"name":"","kind":"events","prefix":true}})");
    socket.say(R"({"id":2,"subscribe":{"name":"","kind":"events","prefix":true}})");
    socket.take();
    for (int i = 0; i < 3; ++i) {
        socket.ask(R"({"id":9,"name":"a","input":{"set":{"value":"aGk="}}})");
    }
    socket.backend.publish();
    std::vector<int> ids;
    for (const json& message : socket.take()) {
        ids.push_back(message.at("id"));
    }
    CHECK(ids.size() == 6);
    CHECK(ids[0] != ids[1]);
    CHECK(ids[2] != ids[3]);
}

TEST_CASE("multiplexer: when the socket ends, subscriptions end and answers are dropped") {
    Played socket;
    socket.backend.is_holding = true;
    socket.say(R"({"id":1,"name":"a","input":{"set":{}}})");
    socket.say(R"({"id":2,"subscribe":{"name":"a","kind":"watch"}})");
    socket.multiplexer.detach();
    CHECK_FALSE(socket.backend.opens[0]->on_done);
    CHECK(socket.service.stream_count() == 0);
    CHECK_FALSE(socket.multiplexer.is_busy());
    socket.backend.carry_out(socket.backend.requests[0]);
    CHECK(socket.take().empty());
    CHECK(socket.service.pool().balance().total() == 0);
}

TEST_CASE("multiplexer: the worker formats large results, and drops those that nobody needs") {
    Played socket;
    const std::string value(2 * Worker::small_result_bytes_max, 'x');
    socket.backend.set("a", value);
    std::promise<void> release;
    const auto block = [busy = release.get_future().share()] {
        return busy.wait_for(std::chrono::seconds(20));
    };
    net::co_spawn(
        socket.context.get_executor(), socket.service.worker().run(true, block),
        [](const std::exception_ptr& error, std::future_status /*status*/) { CHECK_FALSE(error); });
    socket.say(R"({"id":1,"name":"a","input":{"get":{}}})");
    CHECK(socket.take().empty());
    CHECK(socket.multiplexer.is_busy());
    SUBCASE("the result arrives") {
        release.set_value();
        std::vector<std::string> payloads;
        run_until(socket.context, [&] { return !(payloads = socket.take_payloads()).empty(); });
        CHECK(payloads[0].size() > value.size());
    }
    SUBCASE("the client is gone meanwhile") {
        socket.multiplexer.detach();
        release.set_value();
    }
    run_until(socket.context, [&] { return socket.service.pool().balance().total() == 0; });
    CHECK(socket.take().empty());
}

TEST_CASE("multiplexer: a command doesn't overtake a large one that the worker parses") {
    Played socket;
    const std::string value(2 * Worker::small_request_bytes_max, 'A');
    socket.say(R"({"id":1,"name":"a","input":{"set":{"value":")" + value + "\"}}}");
    CHECK(socket.backend.machine.size() == 1);
    socket.say(R"({"id":2,"name":"a","input":{"delete":{}}})");
    CHECK(socket.backend.machine.size() == 0);
    CHECK(socket.take().size() == 2);
}

TEST_CASE("multiplexer: protobuf says the same") {
    Played socket({}, StreamEncoding::protobuf);
    const auto ask = [&](const v1::ClientMessage& message) {
        CHECK(socket.receive(message.SerializeAsString(), false) == 0);
        const std::vector<std::string> all = socket.take_payloads();
        REQUIRE(all.size() == 1);
        v1::ServerMessage answer;
        REQUIRE(answer.ParseFromString(all[0]));
        return answer;
    };
    v1::ClientMessage set;
    set.set_id(300);
    set.set_name("a");
    set.mutable_input()->mutable_set()->set_value("hi");
    v1::ServerMessage answer = ask(set);
    CHECK(answer.id() == 300);
    CHECK(answer.output().set().index() == 1);
    v1::ClientMessage subscribe;
    subscribe.set_id(1'000'000);
    subscribe.mutable_subscribe()->set_name("a");
    subscribe.mutable_subscribe()->set_kind(v1::Subscribe::watch);
    answer = ask(subscribe);
    CHECK(answer.id() == 1'000'000);
    CHECK(answer.value().value() == "hi");
    CHECK(answer.cursor() == "1");
    v1::ClientMessage update = set;
    update.mutable_input()->mutable_update()->set_prev_index(7);
    answer = ask(update);
    CHECK(answer.error().code() == "CONFLICT");
    CHECK(answer.error().status() == 412);
    CHECK(answer.error().current_index() == 1);
    CHECK(answer.error().outcome() == "not_applied");
    v1::ClientMessage unsubscribe;
    unsubscribe.set_id(1'000'000);
    unsubscribe.mutable_unsubscribe();
    answer = ask(unsubscribe);
    CHECK(answer.has_unsubscribed());
    CHECK(answer.cursor() == "1");
    CHECK(socket.receive("\xff\xff", false) == 0);
    CHECK(socket.take_payloads().size() == 1);
}

}  // namespace cairn::server
