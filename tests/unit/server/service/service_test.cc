// What only the service does: the end of calls in progress, and the audit log when things go wrong.
#include "server/service/service.h"

#include <array>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <fcntl.h>
#include <nlohmann/json.hpp>
#include <sys/stat.h>
#include <unistd.h>

#include "server/base/duration.h"
#include "server/service/value_calls.h"
#include "tests/unit/server/support/websocket_testing.h"

namespace cairn::server {
namespace {

using json = nlohmann::json;

// An audit log in a named pipe, which can't be written while it has no reader.
class PipedLog {
 public:
    PipedLog() {
        REQUIRE(::mkdtemp(directory_.data()) != nullptr);
        REQUIRE(::mkfifo(path().c_str(), 0600) == 0);
        repair();
        std::string error;
        log = AuditLog::open(path(), error);
        REQUIRE(log);
    }
    ~PipedLog() {
        log->stop();
        fail();
        std::filesystem::remove_all(directory_);
    }
    PipedLog(const PipedLog&) = delete;
    PipedLog& operator=(const PipedLog&) = delete;

    void fail() { ::close(std::exchange(reader_, -1)); }
    void repair() { reader_ = ::open(path().c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC); }

    // All so far.
    const std::vector<json>& lines() {
        std::array<char, 4096> bytes{};
        for (ssize_t size = 0; (size = ::read(reader_, bytes.data(), bytes.size())) > 0;) {
            rest_.append(bytes.data(), static_cast<std::size_t>(size));
        }
        for (std::size_t end = 0; (end = rest_.find('\n')) != std::string::npos;
             rest_.erase(0, end + 1)) {
            lines_.push_back(json::parse(rest_.substr(0, end)));
        }
        return lines_;
    }

    std::shared_ptr<AuditLog> log;

 private:
    std::string path() const { return directory_ + "/audit"; }

    std::string directory_ = std::filesystem::temp_directory_path() / "cairn-audit-XXXXXX";
    int reader_ = -1;
    std::string rest_;
    std::vector<json> lines_;
};

template <class Call>
struct Calling {
    Context context{.caller = anyone()};
    std::optional<ResultOf<Call>> result;
};

struct ServiceBench {
    ~ServiceBench() {
        service->stop();
        audit.log->stop();
        run_ready(context);
    }

    template <class Call>
    static Task run(std::shared_ptr<Service> through, std::shared_ptr<Calling<Call>> calling,
                    Call call) {
        calling->result = co_await through->call(calling->context, std::move(call));
    }

    template <class Call>
    std::shared_ptr<Calling<Call>> begin(Call call) {
        auto calling = std::make_shared<Calling<Call>>();
        spawn(context.get_executor(), run(service, calling, std::move(call)), "test call");
        run_ready(context);
        return calling;
    }

    template <class Call>
    Problem wait_for_problem(const std::shared_ptr<Calling<Call>>& calling) {
        run_until(context, [&] { return calling->result.has_value(); });
        REQUIRE(calling->result->has_error());
        return calling->result->error();
    }

    net::io_context context{1};
    PipedLog audit;
    PlayedNode node;
    std::shared_ptr<Service> service =
        Service::start(context.get_executor(), node, {.audit_log = audit.log});
};

}  // namespace

TEST_CASE("service: stop ends calls in progress, and a write has an unknown outcome and its line") {
    ServiceBench bench;
    const auto put = bench.begin(Put{.name = "a"});
    const auto poll = bench.begin(Get{.name = "a", .wait_ms = 30'000});
    REQUIRE(bench.node.requests.size() == 2);
    bench.service->stop();
    CHECK(bench.node.listener == nullptr);
    PlayedNode::answer_set(bench.node.requests[0]);  // too late
    CHECK(bench.wait_for_problem(put).outcome == Outcome::unknown);
    CHECK(bench.wait_for_problem(poll).code() == Code::unavailable);
    CHECK(bench.wait_for_problem(poll).outcome == Outcome::none);
    REQUIRE(bench.audit.lines().size() == 1);
    CHECK(bench.audit.lines()[0].at("name") == "a");
    CHECK(bench.audit.lines()[0].at("status") == 503);

    CHECK(bench.wait_for_problem(bench.begin(Put{.name = "b"})).outcome == Outcome::not_applied);
    CHECK(bench.node.requests.size() == 2);
}

TEST_CASE("service: the line of an applied write is kept until the audit log works again") {
    ServiceBench bench;
    const auto applied = bench.begin(Put{.name = "applied"});
    bench.audit.fail();
    PlayedNode::answer_set(bench.node.requests.at(0));
    CHECK(bench.wait_for_problem(applied).outcome == Outcome::unknown);
    CHECK(bench.wait_for_problem(bench.begin(Put{.name = "refused"})).outcome ==
          Outcome::not_applied);
    CHECK(bench.node.requests.size() == 1);

    bench.audit.repair();
    run_until(bench.context, [&] { return bench.audit.log->is_ready(); });
    REQUIRE(bench.audit.lines().size() == 1);
    CHECK(bench.audit.lines()[0].at("name") == "applied");
    CHECK(bench.audit.lines()[0].at("index") == 42);
    CHECK(bench.audit.lines()[0].at("status") == 201);
    bench.begin(Put{.name = "later"});
    CHECK(bench.node.requests.size() == 2);
}

TEST_CASE("service: after a lost line, only a new line shows that the audit log works again") {
    PipedLog audit;
    net::io_context context{1};
    audit.fail();
    audit.log->write("{}\n", false, [](bool /*is_written*/) {});
    run_until(context, [&] { return !audit.log->is_ready(); });
    audit.repair();
    run_until(context, [&] { return audit.log->is_ready(); });
    REQUIRE(audit.lines().size() == 1);
    CHECK(audit.lines()[0].at("status") == 0);
}

TEST_CASE("service: a refusal of the repetition doesn't hide that a write may be applied") {
    for (const fsm::Status status : {fsm::Status::unauthorized, fsm::Status::store_full}) {
        ServiceBench bench;
        const auto put = bench.begin(Put{.name = "a", .guard = {.idempotency_key = "key"}});
        Asked<Write>& first = as<Write>(bench.node.requests.at(0));
        first.deadline_ns = system_clock().steady_ns() + 60 * ns_per_s;
        first.failure = Failure::interrupted;
        deliver(first);
        run_until(bench.context, [&] { return bench.node.requests.size() == 2; });
        Asked<Write>& second = as<Write>(bench.node.requests[1]);
        second.answer.output.status = status;
        deliver(second);
        CHECK(bench.wait_for_problem(put).outcome == Outcome::unknown);
    }
}

TEST_CASE("service: a write gets into the audit log even if its client disconnects first") {
    PipedLog audit;
    SocketFixture fixture(quick_options(), {.audit_log = audit.log});
    SocketClient socket = fixture.open("/v1/stream");
    socket.send(client_frame(Opcode::text, R"({"id":1,"name":"a","input":{"set":{}}})") +
                client_frame(Opcode::text, R"({"id":2,"name":"b","input":{"get":{}}})"));
    fixture.wait_for_requests(2);
    TestClient http = fixture.connect();
    http.send("PUT /v1/raw/c HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx");
    fixture.wait_for_requests(3);
    for (Socket* gone : {&socket.socket(), &http.socket()}) {
        gone->set_option(net::socket_base::linger(true, 0));
        gone->close();
    }
    fixture.context.poll();
    PlayedNode::answer_set(fixture.node.requests[0]);
    PlayedNode::answer(fixture.node.requests[1], "x");
    PlayedNode::answer_set(fixture.node.requests[2]);
    fixture.wait_for_nobody();
    audit.log->stop();
    REQUIRE(audit.lines().size() == 2);
    CHECK(audit.lines()[0].at("name") == "a");
    CHECK(audit.lines()[0].at("status") == 200);
    CHECK(audit.lines()[1].at("name") == "c");
}

TEST_CASE("audit log: strangers get few lines, and the others are counted") {
    PipedLog audit;
    const auto count_refused = [&](std::uint64_t addresses) {
        std::uint64_t refused = 0;
        for (std::uint64_t i = 0; i < 5000; ++i) {
            refused += audit.log->admits_stranger(i % addresses) ? 0U : 1U;
        }
        return refused;
    };
    const std::uint64_t of_one = count_refused(1);
    CHECK(of_one > 4500);
    const std::uint64_t of_many = count_refused(5000);
    CHECK(of_many > 2500);
    CHECK(of_many < 4500);
    audit.log->stop();
    std::uint64_t omitted = 0;
    for (const json& line : audit.lines()) {
        omitted += line.at("omitted").get<std::uint64_t>();
    }
    CHECK(omitted == of_one + of_many);
}

}  // namespace cairn::server
