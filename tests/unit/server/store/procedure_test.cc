#include "server/store/procedure.h"

#include <string>

#include <doctest/doctest.h>

namespace {

using cairn::server::Procedure;
using cairn::server::Procedures;

struct ProcedureRig {
    Procedure<bool> wait(std::int64_t deadline_ns) {
        co_return co_await procedures.until([this] { return is_open; }, deadline_ns);
    }
    Procedure<> record(char name, std::int64_t deadline_ns) {
        const bool is_met = co_await wait(deadline_ns);
        results += {name, is_met ? '+' : '-'};
    }
    Procedure<> offload() {
        co_await procedures.offload(*this, [this] { results += "work "; });
        results += "resumed";
    }
    // As a runner, whose queue is full until `is_open`.
    bool run(const std::function<void()>& work, const std::function<void()>& done) {
        if (is_open) {
            work();
            end_job = done;
        }
        return is_open;
    }

    bool is_open = false;
    std::string results;
    std::function<void()> end_job;
    Procedures procedures{[] {}};
};

TEST_CASE("procedures: waits end in order, by their condition or their deadline") {
    ProcedureRig rig;
    rig.procedures.spawn(rig.record('a', 100));
    rig.procedures.spawn(rig.record('b', 10));
    rig.procedures.spawn(rig.record('c', 50));
    rig.procedures.turn(10);
    rig.is_open = true;
    rig.procedures.turn(50);
    rig.procedures.spawn(rig.record('d', 0));
    CHECK(rig.results == "b-a+c+d+");
    CHECK(rig.procedures.size() == 0);
}

TEST_CASE("procedures: a job runs once when the queue takes it, and may outlive its procedure") {
    ProcedureRig rig;
    rig.procedures.spawn(rig.offload(), [&rig] { rig.results += "stopped"; });
    rig.is_open = true;
    rig.procedures.turn(1);
    rig.procedures.turn(2);
    std::string expected = "work resumed";
    SUBCASE("to its end") {}
    SUBCASE("stopped") {
        rig.procedures.stop();
        expected = "work stopped";
    }
    rig.end_job();
    rig.procedures.turn(3);
    CHECK(rig.results == expected);
}

}  // namespace
