// Whether a store serves its clients, and how far its move to or from another cluster has come.
// Part of each store's replicated state, since cluster version 21. Plain values.
//
// A move takes four steps, each an entry in the log of the source or of the copy:
//
//     1. source: leaving     it is suspended, so its backup has every acknowledged write
//     2. copy:   arriving    it is restored from that backup, and is suspended too
//     3. source: left        the two have been compared; this step decides the move
//     4. copy:   arrived     it serves
//
// Both record the move's id. So whoever continues an interrupted move can tell its copy from any
// other store, and step 3 fails if the source has served since step 1.
//
// Before step 3, the step `cancelled` takes step 1 back. The source keeps the id of a cancelled
// move, as evidence that its copy can be deleted.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server::v1 {
class Suspension;
}

namespace cairn::fsm {

struct StoreMove {
    // A store is at `unknown` if it was restored from a backup that doesn't show how its move
    // ended.
    enum class Stage : std::uint8_t {
        none = 0,
        leaving = 1,
        arriving = 2,
        left = 3,
        arrived = 4,
        unknown = 5,
        cancelled = 6  // only a step; the store is then at `none`
    };
    static constexpr auto stage_names = std::to_array<std::string_view>(
        {"", "leaving", "arriving", "left", "arrived", "unknown", "cancelled"});
    static constexpr std::size_t endpoint_bytes_max = 300;

    // Returns Stage::none for an unknown name.
    static Stage stage_named(std::string_view name);
    std::string_view stage_name() const { return stage_names.at(static_cast<std::size_t>(stage)); }

    Stage stage = Stage::none;
    std::uint64_t id = 0;             // random; 0 after a restore, which ends the move
    std::uint64_t other_cluster = 0;  // its founding id; 0: not known
    std::string other_endpoint = {};  // only for messages
    bool stays_suspended = false;     // an operator has suspended the store, too

    friend bool operator==(const StoreMove&, const StoreMove&) = default;
};

struct Suspension {
    bool is_suspended = false;
    StoreMove move = {};

    // Whether the store is suspended because of a move.
    bool is_for_move() const {
        return move.stage != StoreMove::Stage::none && move.stage != StoreMove::Stage::arrived;
    }
    // Whether the store may be serving in another cluster.
    bool may_serve_elsewhere() const {
        return is_for_move() && move.stage != StoreMove::Stage::leaving;
    }

    // Returns 0 unless the store's last move was cancelled.
    std::uint64_t cancelled_move_id() const {
        return move.stage == StoreMove::Stage::none ? move.id : 0;
    }

    // Returns the state after an operator's command. Resuming the source ends its move.
    Suspension with_suspended(bool suspends) const;
    // Returns nullopt if the step is out of order. A repeated step changes nothing.
    std::optional<Suspension> after(const StoreMove& step) const;

    void encode(server::v1::Suspension& message) const;
    static Suspension decode(const server::v1::Suspension& message);

    friend bool operator==(const Suspension&, const Suspension&) = default;
};

}  // namespace cairn::fsm
