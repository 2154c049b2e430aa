// Checks at the end of a test that a store without requests has all its accounts at zero.
#pragma once

#include <exception>

#include <doctest/doctest.h>

#include "server/node/node_host.h"
#include "tests/support/node_counts.h"

namespace cairn::server::test {

// The host outlives it.
class IdleNodeCheck {
 public:
    explicit IdleNodeCheck(const NodeHost& host) : host_(host) {}
    IdleNodeCheck(const IdleNodeCheck&) = delete;
    IdleNodeCheck& operator=(const IdleNodeCheck&) = delete;
    ~IdleNodeCheck() {
        host_.stores().for_each([](const Replica& replica) {
            if (std::uncaught_exceptions() == 0 && work_of(replica).empty()) {
                CHECK(describe_counts(accounts_of(replica)) == "");
            }
        });
    }

 private:
    const NodeHost& host_;
};

}  // namespace cairn::server::test
