#include "server/store/write/data_reserve.h"

#include <cstdint>

#include <doctest/doctest.h>

namespace cairn::server {
namespace {

// One of four stores, whose equal share is 640,000 bytes and whose part is 10,000.
struct ReserveRig {
    std::uint64_t free_bytes(std::uint64_t own_bytes, std::uint64_t excess_bytes,
                             bool leads = true) {
        const NodeState node{
            .used = {.data_bytes = limit_bytes + excess_bytes, .unapplied_bytes = limit_bytes},
            .data_bytes_max = limit_bytes,
            .store_count = 4};
        reserve.update(node, {.data_bytes = own_bytes}, leads);
        return reserve.free_bytes();
    }

    static constexpr std::uint64_t limit_bytes = 2'560'000;
    DataReserve reserve;
};

TEST_CASE("data reserve: a store uses up only its own part") {
    ReserveRig rig;
    CHECK(rig.free_bytes(100'000, 0) == 10'000);
    CHECK(rig.free_bytes(100'000, 20'000) == 10'000);
    CHECK(rig.free_bytes(104'000, 24'000) == 6000);
    CHECK(rig.free_bytes(104'000, 0) == 10'000);
}

TEST_CASE("data reserve: what a node catches up with is no use of it") {
    ReserveRig rig;
    CHECK(rig.free_bytes(0, 20'000, false) == 10'000);
    CHECK(rig.free_bytes(100'000, 20'000) == 10'000);
}

TEST_CASE("data reserve: it ends at an equal share, and an eighth beyond the limit") {
    CHECK(ReserveRig().free_bytes(639'000, 0) == 1000);
    CHECK(ReserveRig().free_bytes(0, 319'000) == 1000);
    CHECK(ReserveRig().free_bytes(0, 400'000) == 0);
}

}  // namespace
}  // namespace cairn::server
