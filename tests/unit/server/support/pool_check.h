// Checks at the end of a test that clients have left nothing in any account of the pool.
#pragma once

#include <cstddef>
#include <exception>
#include <memory>
#include <utility>

#include <doctest/doctest.h>

#include "server/budget/pool.h"

namespace cairn::server {

// Declare it before everything that can own a charge, so that it is destroyed after them.
class PoolCheck {
 public:
    explicit PoolCheck(const Pool& pool) : pool_(pool) {}
    explicit PoolCheck(std::shared_ptr<const Pool> pool)
        : owned_(std::move(pool)), pool_(*owned_) {}
    PoolCheck(const PoolCheck&) = delete;
    PoolCheck& operator=(const PoolCheck&) = delete;
    ~PoolCheck() {
        if (std::uncaught_exceptions() != 0) {
            return;
        }
        CHECK(bytes_of(pool_.balance()) == 0);
        CHECK(pool_.connections() == 0);
        for (const SharedAccount& account : pool_.accounts()) {
            check_account(*account);
        }
    }

 private:
    static std::size_t bytes_of(const Balance& balance) {
        return balance.total() + balance.of(Use::socket);
    }

    static void check_account(const Account& account) {
        CHECK(bytes_of(account.balance) == 0);
        CHECK(account.connections.load() == 0);
        CHECK(account.watches.load() == 0);
        CHECK(bytes_of(account.of_store->balance) == 0);
        CHECK(account.of_store->connections.load() == 0);
        const PoolState& shared = *account.pool;
        CHECK(shared.wanted_bytes.load() == 0);
        CHECK(shared.writing_accounts.load() == 0);
        CHECK(shared.writing_stores.load() == 0);
        CHECK(shared.urgent_queues.load() == 0);
        CHECK(shared.connections_by_address.empty());
    }

    const std::shared_ptr<const Pool> owned_;
    const Pool& pool_;
};

}  // namespace cairn::server
