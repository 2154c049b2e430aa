#include <cstddef>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/server/support/gateway_fixture.h"

namespace cairn::server {

TEST_CASE("response batch: clients that are answered together each get their own response") {
    constexpr std::size_t count = 70;  // more than one batch
    GatewayFixture fixture;
    std::vector<TestClient> clients;
    for (std::size_t i = 0; i < count; ++i) {
        clients.push_back(fixture.connect());
        clients.back().send("GET /v1/values/a HTTP/1.1\r\nHost: localhost\r\n\r\n");
        fixture.wait_for_requests(i + 1);
    }
    clients[1].socket().close();
    for (std::size_t i = 0; i < count; ++i) {
        PlayedNode::answer(fixture.node.requests[i], "x" + std::to_string(i) + "y");
    }
    for (std::size_t i = 0; i < count; i += i == 0 ? 2 : 1) {
        const Answer answer = fixture.wait_for_answer(clients[i]);
        CHECK(answer.body.find("x" + std::to_string(i) + "y") != std::string::npos);
        CHECK(clients[i].answers().size() == 1);
    }
}

}  // namespace cairn::server
