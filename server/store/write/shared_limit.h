// Counts what each writer of a store holds of one limit, for the rule of fair_share.h. For one
// thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>

#include "fsm/access/tokens.h"
#include "server/budget/fair_share.h"

namespace cairn::server {

// A user of the write path. Large and small writes count apart.
struct Writer {
    fsm::TokenId owner = 0;  // fsm::TokenTable::owner_of(); 0: without a token
    bool is_large = false;
    friend auto operator<=>(const Writer&, const Writer&) = default;
};

// The first eighth of the limit is charged to no writer, so a lightly loaded node skips the
// per-writer accounting.
class SharedLimit {
    using Holdings = std::map<fsm::TokenId, std::array<std::size_t, 2>>;  // by Writer::is_large

    struct Release {
        void operator()(SharedLimit* limit) const { limit->give_back(*this); }

        Holdings::value_type* holder;  // null: charged to no writer
        std::uint32_t amount;
        bool is_large;
    };

 public:
    // A share of the limit, released on reset or destruction. The SharedLimit must outlive it.
    using Part = std::unique_ptr<SharedLimit, Release>;

    explicit SharedLimit(std::size_t max) : max_(max) {}
    SharedLimit(const SharedLimit&) = delete;
    SharedLimit& operator=(const SharedLimit&) = delete;

    // An amount above the limit is admitted when nothing else is held.
    bool admits(const Writer& writer, std::size_t amount) const {
        if (used_ == 0 || is_calm_with(amount)) {
            return true;
        }
        if (used_ + amount > max_) {
            return false;
        }
        const auto found = holdings_.find(writer.owner);
        if (found == holdings_.end()) {
            return true;
        }
        // A token doesn't get twice as much with writes of both sizes, but a few small ones pass.
        const std::size_t own = found->second[writer.is_large ? 1 : 0];
        const bool counts_apart = writer.owner == 0 || own + amount <= max_ / 64;
        const std::size_t held = counts_apart ? own : found->second[0] + found->second[1];
        return held == 0 || is_fair_share(held + amount, used_, amount, max_, 3);
    }

    // Takes `amount` without checking admits(). It must fit in 32 bits.
    [[nodiscard]] Part take(const Writer& writer, std::size_t amount) {
        Holdings::value_type* holder = nullptr;
        if (amount != 0 && !is_calm_with(amount)) {
            holder = &*holdings_.try_emplace(writer.owner).first;
            holder->second[writer.is_large ? 1 : 0] += amount;
        }
        used_ += amount;
        return Part(this, {holder, static_cast<std::uint32_t>(amount), writer.is_large});
    }

    // Existing parts stay, even if they exceed the new limit.
    void set_max(std::size_t max) { max_ = max; }
    std::size_t used() const { return used_; }
    bool is_unused() const { return used_ == 0 && holdings_.empty(); }

 private:
    bool is_calm_with(std::size_t amount) const { return used_ + amount <= max_ / 8; }
    void give_back(const Release& part) {
        used_ -= part.amount;
        if (part.holder != nullptr) {
            std::array<std::size_t, 2>& held = part.holder->second;
            held[part.is_large ? 1 : 0] -= part.amount;
            if (held[0] + held[1] == 0) {
                holdings_.erase(fsm::TokenId{part.holder->first});
            }
        }
    }

    std::size_t max_;
    std::size_t used_ = 0;
    Holdings holdings_;
};

}  // namespace cairn::server
