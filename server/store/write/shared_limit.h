// Counts what each writer of a store holds of one limit, for the rule of fair_share.h. For one
// thread.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

#include "fsm/tokens.h"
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

 public:
    // A share of the limit, released on reset or destruction. The SharedLimit must outlive it.
    class Part {
     public:
        Part() = default;
        Part(Part&& other) noexcept { *this = std::move(other); }
        Part& operator=(Part&& other) noexcept {
            reset();
            budget_ = std::exchange(other.budget_, nullptr);
            holder_ = other.holder_;
            amount_ = other.amount_;
            is_large_ = other.is_large_;
            return *this;
        }
        ~Part() { reset(); }
        void reset() {
            if (budget_ != nullptr) {
                std::exchange(budget_, nullptr)->give_back(*this);
            }
        }

     private:
        friend class SharedLimit;
        SharedLimit* budget_ = nullptr;
        Holdings::value_type* holder_ = nullptr;  // null: charged to no writer
        std::uint32_t amount_ = 0;
        bool is_large_ = false;
    };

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
        Part part;
        part.budget_ = this;
        part.amount_ = static_cast<std::uint32_t>(amount);
        part.is_large_ = writer.is_large;
        if (amount != 0 && !is_calm_with(amount)) {
            part.holder_ = &*holdings_.try_emplace(writer.owner).first;
            part.holder_->second[writer.is_large ? 1 : 0] += amount;
        }
        used_ += amount;
        return part;
    }

    // Existing parts stay, even if they exceed the new limit.
    void set_max(std::size_t max) { max_ = max; }
    std::size_t used() const { return used_; }

 private:
    bool is_calm_with(std::size_t amount) const { return used_ + amount <= max_ / 8; }
    void give_back(const Part& part) {
        used_ -= part.amount_;
        if (part.holder_ != nullptr) {
            std::array<std::size_t, 2>& held = part.holder_->second;
            held[part.is_large_ ? 1 : 0] -= part.amount_;
            if (held[0] + held[1] == 0) {
                holdings_.erase(fsm::TokenId{part.holder_->first});
            }
        }
    }

    std::size_t max_;
    std::size_t used_ = 0;
    Holdings holdings_;
};

}  // namespace cairn::server
