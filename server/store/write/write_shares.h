// How the users of the write path share what is limited: a budget of which nobody gets all, and
// lines that take turns. For one thread.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <utility>

#include "fsm/tokens.h"

namespace cairn::server {

// A user of the write path. Large and small writes count apart.
struct Writer {
    fsm::TokenId owner = 0;  // fsm::TokenTable::owner_of(); 0: without a token
    bool is_large = false;
    friend auto operator<=>(const Writer&, const Writer&) = default;
};

// A writer may hold three times what remains free, so there is always room for another one
// (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998).
// The first eighth is nobody's, which spares a node without overload the accounting.
class WriteBudget {
    using Holdings = std::map<fsm::TokenId, std::array<std::size_t, 2>>;  // by Writer::is_large

 public:
    // Returns to the budget when it is reset or destroyed. The budget must outlive it.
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
        friend class WriteBudget;
        WriteBudget* budget_ = nullptr;
        Holdings::value_type* holder_ = nullptr;  // null: it is nobody's
        std::uint32_t amount_ = 0;
        bool is_large_ = false;
    };

    explicit WriteBudget(std::size_t max) : max_(max) {}
    WriteBudget(const WriteBudget&) = delete;
    WriteBudget& operator=(const WriteBudget&) = delete;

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
        return held == 0 || held + amount <= 3 * (max_ - used_ - amount);
    }

    // Doesn't ask admits(). `amount` has 32 bits.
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

// Items that wait in one line for each key. The lines take turns.
template <class Key, class Item>
class Lines {
 public:
    void push(const Key& key, Item item) {
        const auto [found, is_new] = by_key_.try_emplace(key);
        if (is_new) {
            found->second = lines_.insert(lines_.end(), Line{key, {}});
        }
        found->second->items.push_back(std::move(item));
        ++size_;
    }

    // Offers the first item of each line to `take(key, item)`, round after round, until it has
    // refused one of every line. A line that was refused first comes first next time. `take` may
    // push to other lines.
    template <class Take>
    void serve(Take take) {
        std::list<Line> refused;
        while (!lines_.empty()) {
            const auto line = lines_.begin();
            if (!take(line->key, line->items.front())) {
                refused.splice(refused.end(), lines_, line);
                continue;
            }
            line->items.pop_front();
            --size_;
            lines_.splice(lines_.end(), lines_, line);
            drop_if_empty(line);
        }
        lines_.swap(refused);
    }

    template <class Predicate>
    void erase_if(Predicate is_gone) {
        for (auto line = lines_.begin(); line != lines_.end();) {
            size_ -= std::erase_if(line->items, is_gone);
            drop_if_empty(line++);
        }
    }

    template <class Predicate>
    bool any_first(Predicate holds) const {
        return std::ranges::any_of(lines_,
                                   [&](const Line& line) { return holds(line.items.front()); });
    }

    bool empty() const { return size_ == 0; }
    std::size_t size() const { return size_; }

 private:
    struct Line {
        Key key;
        std::deque<Item> items;  // never empty
    };
    using Place = typename std::list<Line>::iterator;

    void drop_if_empty(Place line) {
        if (line->items.empty()) {
            by_key_.erase(line->key);
            lines_.erase(line);
        }
    }

    std::list<Line> lines_;
    std::map<Key, Place> by_key_;
    std::size_t size_ = 0;
};

}  // namespace cairn::server
