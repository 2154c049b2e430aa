#include "server/store/semaphore.h"

#include <array>

#include <doctest/doctest.h>

using cairn::server::Semaphore;

TEST_CASE("semaphore: a permit goes to the oldest request that still waits") {
    Semaphore semaphore(2);
    Semaphore copy = semaphore;
    std::array<Semaphore::Permit, 5> permits;
    for (std::size_t i = 0; i < permits.size(); ++i) {
        CHECK((i % 2 == 0 ? semaphore : copy).try_acquire(permits[i]) == (i < 2));
    }
    permits[2].reset();
    permits[0].reset();
    CHECK_FALSE(semaphore.try_acquire(permits[0]));
    CHECK_FALSE(semaphore.try_acquire(permits[4]));
    CHECK(semaphore.try_acquire(permits[3]));

    permits = {};
    for (std::size_t i = 0; i < permits.size(); ++i) {
        CHECK(semaphore.try_acquire(permits[i]) == (i < 2));
    }
}
