// One value with every field set passes through each encoding.
#include <tuple>

#include "server/history/record.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {
namespace {

// A new field keeps this from compiling. Add it here, and give it to the values of the test.
auto all_fields_of(const Value& value) {
    const auto& [bytes, index, deadline_ns, lease, first_index, overwrites, marks] = value;
    return std::tuple(std::string(bytes.or_empty()), index, deadline_ns,
                      std::string(lease.or_empty()), first_index, std::uint64_t{overwrites},
                      marks.bits());
}

TEST_CASE("value fields: snapshots, the history and forwarded results keep them") {
    Teams teams;
    REQUIRE(teams.run(admin, Operations().put("lease", 1)) == Status::ok);
    REQUIRE(teams.run(admin, Operations().touch("lease", 100)) == Status::ok);
    std::vector<Event> events;
    for (std::size_t bytes = 1; bytes <= 3; ++bytes) {
        teams.machine.apply(teams.machine.applied_index() + 1, teams.now_ns,
                            command_of(Operations().put("a", bytes, "lease"), admin), events);
    }
    Event event = events.back();
    REQUIRE(event.prev_value.has_value());
    REQUIRE((event.value.lease && event.value.first_index != 0 && event.value.overwrites == 2 &&
             event.value.marks != Marks()));

    teams.reload();
    CHECK(all_fields_of(teams.machine.values().find("a")->value()) == all_fields_of(event.value));

    event.value.deadline_ns = 7;  // a value with a lease has no deadline of its own
    std::string record;
    history::append_record(event, record);
    std::string_view rest = record;
    const Event read = history::event_of(history::take_record(rest).value()).value();
    CHECK(all_fields_of(read.value) == all_fields_of(event.value));
    CHECK(all_fields_of(read.prev_value.value()) == all_fields_of(event.prev_value.value()));

    server::v1::CommandOutput message;
    encode_output({.kind = Output::Kind::remove, .index = event.value.index, .value = event.value},
                  message);
    // The result of a write shows these two only in the etcd API, which has its own encoding. It
    // has no marks.
    event.value.marks = {};
    event.value.first_index = event.value.overwrites = 0;
    CHECK(all_fields_of(decode_output(message).value().value.value()) ==
          all_fields_of(event.value));
}

}  // namespace
}  // namespace cairn::fsm::test
