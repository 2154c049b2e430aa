#include "server/store/wait/waiting_writes.h"

#include <optional>
#include <string>

#include <doctest/doctest.h>

#include "server/base/duration.h"
#include "tests/unit/server/support/replica_testing.h"

namespace cairn::server::waiting_writes_test {
namespace {

// A write that has only continued a wait gets no line in the audit log.
TEST_CASE("waiting writes: one that gets its own position back has continued no other's wait") {
    using Reply = v1::WaitNote::Reply;
    for (const bool is_enqueued_again : {false, true}) {
        CAPTURE(is_enqueued_again);
        test::FakePort port;
        WaitingWrites writes([](const AskedPointer<Write>&) { FAIL("nothing is granted"); }, 0);
        std::string command;
        fsm::encode_set("lock", "holder", std::nullopt, true, command, {"key", 7});
        const AskedPointer<Write> write = test::make_write(command);
        write->query.wait_ms = 1000;
        write->accept(port, ns_per_s);
        writes.submit(write, ns_per_s);

        v1::WaitNote note;
        writes.take_output(note, 1000, ns_per_s);
        if (is_enqueued_again) {
            writes.enqueue_all();
            writes.take_output(note, 1000, ns_per_s);
        }
        for (const Reply::Kind kind : {Reply::RESUMED, Reply::TIMED_OUT}) {
            Reply reply;
            reply.set_id(note.enqueues(0).id());
            reply.set_kind(kind);
            reply.set_holder_index(5);
            writes.on_reply(reply, 2 * ns_per_s);
        }
        REQUIRE(port.done.size() == 1);
        CHECK(write->answer.output.status == fsm::Status::already_exists);
        CHECK(write->answer.has_only_waited == !is_enqueued_again);
    }
}

}  // namespace
}  // namespace cairn::server::waiting_writes_test
