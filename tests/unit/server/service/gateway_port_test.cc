#include "server/service/gateway_port.h"

#include <algorithm>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>
#include <doctest/doctest.h>

#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;
namespace net = boost::asio;

// A replica on a context: local reads are answered by the turn that they ask for.
struct Rig {
    explicit Rig(net::io_context& context)
        : host(core_options(), data_of({{}, raft::configuration_of({1, 2, 3}), {}, {}}), {},
               {storage, transport, runner, view, clock, [this, &context] {
                    if (!turn_wanted) {
                        turn_wanted = true;
                        net::post(context, [this] {
                            turn_wanted = false;
                            ++turns;
                            host.turn();
                        });
                    }
                }}) {}

    FakeClock clock;
    FakeStorage storage;
    FakeTransport transport;
    HeldRunner runner;
    NodeView view;
    bool turn_wanted = false;
    int turns = 0;
    NodeHost host;
    Replica& replica = default_store_of(host);
};

struct Listener final : EventListener {
    void on_events(const std::shared_ptr<const EventBatch>& batch) override {
        batches.push_back(batch);
    }
    std::vector<std::shared_ptr<const EventBatch>> batches;
};

AskedPointer<Get> local_read(std::function<void()> on_done) {
    auto get = make_asked(Get{.read = {Consistency::local}});
    get->on_done = std::move(on_done);
    return get;
}

TEST_CASE("gateway port: a burst takes one wake-up there and one back, and keeps its order") {
    net::io_context gateway(1);
    net::io_context raft(1);
    Rig rig(raft);
    GatewayPort port(gateway, raft, rig.host, rig.view);
    rig.host.add_channel(port);
    raft.poll();  // the first turn of the store
    raft.restart();
    rig.turns = 0;
    std::vector<int> answered;
    for (int i = 0; i < 100; ++i) {
        if (i == 50) {
            auto open = std::make_shared<StreamOpen>();
            open->after = fsm::Cursor{0};
            open->on_done = [&answered] { answered.push_back(-1); };
            port.submit(open);
        }
        port.submit(local_read([&answered, i] { answered.push_back(i); }));
    }
    CHECK(raft.poll() == 2);  // the questions, then the turn
    CHECK(rig.turns == 1);
    CHECK(answered.empty());
    CHECK(gateway.poll() == 2);  // the wake-up, then the second portion
    REQUIRE(answered.size() == 101);
    CHECK(answered[50] == -1);
    std::erase(answered, -1);
    for (int i = 0; i < 100; ++i) {
        CHECK(answered[static_cast<std::size_t>(i)] == i);
    }
}

TEST_CASE("gateway port: values from the disk fit the pool while they wait for a busy gateway") {
    constexpr std::size_t pool_bytes = 1'000'000;
    const fsm::Value value{fsm::Bytes(std::string(pool_bytes / 10, 'x')), 1};
    net::io_context gateway(1);
    net::io_context raft(1);
    Rig rig(raft);
    const auto pool = std::make_shared<Pool>(PoolLimits{.bytes_max = pool_bytes});
    GatewayPort port(gateway, raft, rig.host, rig.view, pool);
    std::size_t kept = 0;
    for (int i = 0; i < 20; ++i) {
        const auto part = std::make_shared<StreamOpen>();
        part->replay.emplace_back().value = value;
        part->disk_bytes = value.bytes.size();
        port.finished(part);
        const AskedPointer<Get> get = local_read({});
        get->answer.value = value;
        get->answer.copied_bytes = value.bytes.size();
        port.finished(get);
        kept += part->replay.size() + (get->answer.value ? 1 : 0);
    }
    CHECK(kept >= 5);
    CHECK(kept <= 10);
    CHECK(pool->balance().total() == kept * value.bytes.size());
    port.flush();
    gateway.poll();
    CHECK(pool->balance().total() == 0);
}

TEST_CASE("gateway port: what an answer asks in turn is answered too, on one thread and on two") {
    for (const bool same_thread : {true, false}) {
        CAPTURE(same_thread);
        net::io_context raft(1);
        net::io_context other(1);
        net::io_context& gateway = same_thread ? raft : other;
        Rig rig(raft);
        GatewayPort port(gateway, raft, rig.host, rig.view);
        rig.host.add_channel(port);
        int answered = 0;
        std::function<void()> again = [&] {
            if (++answered < 10) {
                port.submit(local_read(again));
                port.submit(local_read([&answered] { ++answered; }));
            }
        };
        port.submit(local_read(again));
        while (raft.poll() + other.poll() > 0) {
            raft.restart();
            other.restart();
        }
        CHECK(answered >= 10);
        CHECK_FALSE(rig.turn_wanted);
    }
}

TEST_CASE("gateway port: batches reach the listener in place among the answers; none, no harm") {
    net::io_context gateway(1);
    net::io_context raft(1);
    Rig rig(raft);
    GatewayPort port(gateway, raft, rig.host, rig.view);
    const auto batch = std::make_shared<const EventBatch>();
    port.published(batch);
    port.flush();
    CHECK(gateway.poll() == 1);  // nobody listens yet
    Listener listener;
    port.set_listener(fsm::default_store_id, &listener);
    std::size_t heard_before = 99;
    port.finished(local_read([&] { heard_before = listener.batches.size(); }));
    port.published(batch);
    port.finished(local_read({}));  // its asker is gone
    port.flush();
    port.flush();
    gateway.restart();
    CHECK(gateway.poll() == 1);
    CHECK(heard_before == 0);
    REQUIRE(listener.batches.size() == 1);
    CHECK(listener.batches[0] == batch);
}

TEST_CASE("gateway port: requests don't wait behind many large events, but streams do") {
    net::io_context context(1);
    Rig rig(context);
    GatewayPort port(context, context, rig.host, rig.view);
    rig.host.add_channel(port);
    Listener listener;
    port.set_listener(fsm::default_store_id, &listener);
    const auto batch = std::make_shared<EventBatch>();
    batch->events.assign(100, {.at_index = 1, .value = {fsm::Bytes(std::string(1 << 20, 'x'))}});
    port.published(batch);
    port.flush();
    std::size_t before_open = 0;
    std::size_t before_read = SIZE_MAX;
    const auto open = std::make_shared<StreamOpen>();
    open->after = fsm::Cursor{0};
    open->on_done = [&] { before_open = listener.batches.size(); };
    port.submit(open);
    port.submit(local_read([&] { before_read = listener.batches.size(); }));
    context.run();
    CHECK(before_read < 10);
    CHECK(before_open == 100);
}

TEST_CASE("gateway port: a store's events don't wait behind those of another") {
    net::io_context context(1);
    Rig rig(context);
    GatewayPort port(context, context, rig.host, rig.view);
    Listener listener;
    port.set_listener(fsm::default_store_id, &listener);
    port.set_listener(7, &listener);
    const auto many = std::make_shared<EventBatch>();
    many->events.assign(6, {.at_index = 1, .value = {fsm::Bytes(std::string(1 << 20, 'x'))}});
    const auto quiet = std::make_shared<EventBatch>();
    quiet->store = 7;
    port.published(many);
    port.published(quiet);
    port.flush();
    context.run();
    REQUIRE(listener.batches.size() == 7);
    CHECK(listener.batches[1] == quiet);
}

TEST_CASE("gateway port: large results take several turns, and small ones overtake them") {
    net::io_context gateway(1);
    net::io_context raft(1);
    Rig rig(raft);
    GatewayPort port(gateway, raft, rig.host, rig.view);
    int large = 0;
    for (int i = 0; i < 100; ++i) {
        const auto read = local_read([&large] { ++large; });
        read->answer.value = fsm::Value{fsm::Bytes(std::string(200'000, 'x'))};
        port.finished(read);
    }
    int before_small = 100;
    port.finished(local_read([&] { before_small = large; }));
    port.flush();
    gateway.poll_one();
    CHECK(large < 10);
    CHECK(before_small < 10);
    gateway.poll();
    CHECK(large == 100);
}

TEST_CASE("gateway port: two threads, many bursts: every question is answered once, in order") {
    constexpr int bursts = 200;
    constexpr int burst = 25;
    net::io_context gateway(1);
    net::io_context raft(1);
    Rig rig(raft);
    GatewayPort port(gateway, raft, rig.host, rig.view);
    rig.host.add_channel(port);
    std::vector<int> answered;  // gateway thread
    auto raft_work = net::make_work_guard(raft);
    auto gateway_work = net::make_work_guard(gateway);
    std::thread raft_thread([&raft] { raft.run(); });
    std::thread gateway_thread([&gateway] { gateway.run(); });
    int asked = 0;  // gateway thread
    std::function<void()> next_burst = [&] {
        for (int i = 0; i < burst; ++i) {
            port.submit(local_read([&, number = asked++] {
                answered.push_back(number);
                if (answered.size() == static_cast<std::size_t>(bursts * burst)) {
                    gateway_work.reset();
                    raft_work.reset();
                }
            }));
        }
        if (asked < bursts * burst) {
            net::post(gateway, next_burst);
        }
    };
    net::post(gateway, next_burst);
    gateway_thread.join();
    raft_thread.join();
    REQUIRE(answered.size() == static_cast<std::size_t>(bursts * burst));
    for (int i = 0; i < bursts * burst; ++i) {
        REQUIRE(answered[static_cast<std::size_t>(i)] == i);
    }
    CHECK(rig.turns <= bursts * burst);
}

// A gateway thread that follows all events of a node and doesn't run unless it is told to.
struct BusyGateway {
    explicit BusyGateway(const fsm::HistoryOptions& history = {})
        : rig({1}, history), port(gateway, raft, rig.host, rig.view) {
        rig.host.add_channel(port);
        port.set_listener(fsm::default_store_id, &listener);
        auto open = std::make_shared<StreamOpen>();
        open->after = fsm::Cursor{rig.replica.summary().applied_index()};
        port.submit(open);
        raft.poll();
        rig.settle();
    }

    void write(const std::string& value) {
        rig.write(set_command("a", value));
        rig.port.done.clear();
        written.push_back(rig.replica.state().data()->get("a")->bytes);
        indexes.push_back(rig.replica.state().data()->get("a")->index);
    }

    std::size_t values_kept() const {
        return static_cast<std::size_t>(
            std::count_if(written.begin(), written.end(),
                          [](const fsm::Bytes& value) { return value.is_shared(); }));
    }

    // Runs both threads until nothing is left; returns the indexes of all events.
    std::vector<fsm::Index> catch_up() {
        std::vector<fsm::Index> heard;
        do {
            listener.batches.clear();
            gateway.restart();
            gateway.poll();
            for (const auto& batch : listener.batches) {
                lost = lost || batch->history_lost;
                late_events += batch->is_late ? batch->events.size() : 0;
                applied_index = batch->applied_index;
                for (const fsm::Event& event : batch->events) {
                    heard.push_back(event.at_index);
                    CHECK(event.at_index <= batch->applied_index + 1);
                }
            }
            rig.pass(10 * ms);
        } while (!listener.batches.empty());
        return heard;
    }

    net::io_context gateway{1};
    net::io_context raft{1};
    test::Rig rig;
    GatewayPort port;
    Listener listener;
    std::vector<fsm::Bytes> written;
    std::vector<fsm::Index> indexes;
    fsm::Index applied_index = 0;
    std::size_t late_events = 0;
    bool lost = false;
};

TEST_CASE("gateway port: a gateway that falls behind gets all events later, from the history") {
    BusyGateway busy;
    const std::string value(GatewayPort::untaken_bytes_max / 10, 'x');
    for (int i = 0; i < 30; ++i) {
        busy.write(value);
    }
    CHECK(busy.catch_up() == busy.indexes);
    CHECK_FALSE(busy.lost);
    CHECK(busy.late_events > 0);
    CHECK(busy.late_events < busy.indexes.size());
    CHECK(busy.applied_index == busy.rig.replica.summary().applied_index());
    busy.late_events = 0;
    busy.write("afterwards");
    CHECK(busy.catch_up() == std::vector{busy.indexes.back()});
    CHECK(busy.late_events == 0);
}

TEST_CASE(
    "gateway port: events that a gateway doesn't take use little memory, and it learns that") {
    fsm::HistoryOptions history;
    history.bytes_max = GatewayPort::untaken_bytes_max / 4;
    BusyGateway busy(history);
    const std::string value(GatewayPort::untaken_bytes_max / 10, 'x');
    for (int i = 0; i < 100; ++i) {
        busy.write(value);
    }
    CHECK(busy.values_kept() < 20);
    CHECK(busy.catch_up().size() < 20);
    CHECK(busy.lost);
    busy.lost = false;
    busy.write("afterwards");
    CHECK(busy.catch_up() == std::vector{busy.indexes.back()});
    CHECK_FALSE(busy.lost);
}

TEST_CASE("gateway port: after an installed snapshot the next events come from the history") {
    BusyGateway busy;
    busy.write("before");
    busy.catch_up();
    busy.write("later");
    busy.write("last");
    busy.catch_up();
    busy.late_events = 0;
    busy.port.installed(fsm::default_store_id, busy.indexes.front());
    busy.rig.pass(10 * ms);
    CHECK(busy.catch_up() == std::vector(busy.indexes.begin() + 1, busy.indexes.end()));
    CHECK(busy.late_events == 2);
    CHECK_FALSE(busy.lost);
}

TEST_CASE("gateway port: many events of one entry come in parts; only the last completes it") {
    BusyGateway busy;
    busy.gateway.poll();
    busy.listener.batches.clear();
    const auto all =
        std::make_shared<EventBatch>(EventBatch{.applied_index = 90, .utc_offset_ns = 5});
    for (std::uint32_t position = 0; position < 10'000; ++position) {
        all->events.push_back(
            {.at_index = 80, .at_position = position, .value = {fsm::Bytes("x")}});
    }
    ReplyChannel& channel = busy.port;
    channel.published(all);
    channel.flush();
    busy.gateway.restart();
    busy.gateway.poll();
    CHECK(busy.listener.batches.size() > 100);
    std::size_t count = 0;
    for (const auto& part : busy.listener.batches) {
        CHECK(part->events.front().at_position == count);
        count += part->events.size();
        CHECK(part->applied_index == (count == all->events.size() ? 90 : 79));
        CHECK(part->utc_offset_ns == 5);
    }
    CHECK(count == all->events.size());
}

TEST_CASE("gateway port: between large events a gateway can do other work") {
    BusyGateway busy;
    busy.gateway.poll();
    constexpr std::size_t count = 4;
    for (std::size_t i = 0; i < count; ++i) {
        const std::string value(std::size_t{1} << 20, 'x');
        busy.rig.host.submit(make_write(set_command("a", value)), busy.rig.port);
    }
    busy.rig.settle();
    const auto& batches = busy.listener.batches;
    fsm::Index heard = 0;
    busy.gateway.restart();
    for (std::size_t before = 0; busy.gateway.poll_one() > 0; before = batches.size()) {
        std::size_t events = 0;
        for (std::size_t i = before; i < batches.size(); ++i) {
            events += batches[i]->events.size();
            for (const fsm::Event& event : batches[i]->events) {
                CHECK(event.at_index > heard);
                heard = event.at_index;
            }
            CHECK(batches[i]->applied_index >= heard);
        }
        CHECK(events <= 1);
    }
    CHECK(heard == busy.rig.replica.state().data()->get("a")->index);
}

}  // namespace
