#include "server/plan/steps.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "fsm/limits.h"
#include "fsm/transaction.h"
#include "server/plan/rules.h"

namespace cairn::plan {
namespace {

enum class Kind : std::uint8_t { grows, shrinks, deletes, ties };
constexpr std::array all_kinds{Kind::grows, Kind::shrinks, Kind::deletes, Kind::ties};
constexpr std::uint64_t last_phase = 4;
constexpr std::size_t fixed_numbers = 8;
constexpr std::size_t numbers_max = 4096;

std::uint64_t bit_of(Kind kind) {
    return std::uint64_t{1} << static_cast<unsigned>(kind);
}

std::uint64_t phase_of(Kind kind, bool frees_first) {
    constexpr std::array<std::uint64_t, 4> usual{1, 1, 2, last_phase};
    constexpr std::array<std::uint64_t, 4> tight{3, 2, 1, last_phase};
    return (frees_first ? tight : usual).at(static_cast<std::size_t>(kind));
}

// What joined items change together.
struct Load {
    explicit Load(std::span<const Item> joined);

    Kind kind = Kind::deletes;
    bool unties = false;
    std::size_t change_count = 0;
    std::size_t written_bytes = 0;
};

Load::Load(std::span<const Item> joined) {
    const auto stored_bytes = [](std::string_view name, const std::optional<Value>& value) {
        return value ? fsm::value_overhead_bytes + name.size() + content_bytes(value) : 0;
    };
    std::size_t added_bytes = 0;
    std::size_t freed_bytes = 0;
    bool is_tied = false;
    for (const Item& item : joined) {
        if (item.change_count() != 0) {
            change_count += item.change_count();
            written_bytes += written_bytes_of(item);
            added_bytes += stored_bytes(item.name, item.wanted);
            // The source of a rename doesn't count, because it may be under another quota.
            freed_bytes += stored_bytes(item.name, item.now);
            unties = unties || (item.now && item.now->lease);
            is_tied = is_tied || (item.wanted && item.wanted->lease);
        }
    }
    if (is_tied) {
        kind = Kind::ties;
    } else if (added_bytes != 0) {
        kind = added_bytes < freed_bytes ? Kind::shrinks : Kind::grows;
    }
}

}  // namespace

std::optional<Steps> Steps::parse(std::string_view text) {
    std::vector<std::uint64_t> numbers;
    for (const char* next = text.begin(); next != text.end(); ++next) {
        const auto [end, error] = std::from_chars(next, text.end(), numbers.emplace_back());
        if (error != std::errc() || end == text.end() || *end != '.' ||
            numbers.size() > numbers_max) {
            return std::nullopt;
        }
        next = end;
    }
    if (numbers.size() < fixed_numbers || (numbers.size() - fixed_numbers) % 2 != 0 ||
        numbers[0] > last_phase) {
        return std::nullopt;
    }
    Steps steps{numbers[0],      numbers[1] != 0, numbers[2] != 0, numbers[3] != 0,
                numbers[4] != 0, numbers[5],      numbers[6],      numbers[7]};
    for (std::size_t at = fixed_numbers; at < numbers.size(); at += 2) {
        steps.growths.push_back({numbers[at], numbers[at + 1]});
    }
    return steps;
}

std::string Steps::text() const {
    std::string text;
    const auto append = [&text](auto... numbers) {
        ((text += std::to_string(std::uint64_t{numbers}) + '.'), ...);
    };
    append(phase, is_refused, may_write_some, frees_first, unties, kinds, change_count,
           written_bytes);
    for (const fsm::Growth& growth : growths) {
        append(growth.added_bytes, growth.freed_bytes);
    }
    return text;
}

bool Steps::add_page(std::span<const Item> items, std::size_t body_bytes_max) {
    bool fits = true;
    for (std::size_t first = 0, at = 0; at < items.size(); ++at) {
        is_refused = is_refused || items[at].kind == Item::Kind::conflict;
        if (items[at].joins_next) {
            continue;
        }
        const Load load(items.subspan(first, at + 1 - first));
        first = at + 1;
        kinds |= load.change_count != 0 ? bit_of(load.kind) : 0;
        unties = unties || load.unties;
        change_count += load.change_count;
        written_bytes += load.written_bytes;
        fits = fits && fits_transaction(load.change_count, load.written_bytes, body_bytes_max);
    }
    return fits;
}

bool Steps::exceeds_transaction(std::size_t body_bytes_max) const {
    return !fits_transaction(change_count, written_bytes, body_bytes_max);
}

bool Steps::advance() {
    const auto is_due = [this](Kind kind) {
        return (kinds & bit_of(kind)) != 0 && phase_of(kind, frees_first) == phase;
    };
    while (phase < last_phase) {
        ++phase;
        if (std::ranges::any_of(all_kinds, is_due)) {
            return true;
        }
    }
    return false;
}

// ---- StepFilter

bool StepFilter::add(Item item) {
    if (joined_.emplace_back(std::move(item)).joins_next) {
        return true;
    }
    std::vector<Item> joined = std::exchange(joined_, {});
    const Load load(joined);
    const bool is_due =
        load.change_count != 0 && phase_of(load.kind, steps_.frees_first) == steps_.phase &&
        std::ranges::none_of(joined, [this](const Item& each) { return is_left_out(each); });
    if (is_due && !fits(joined)) {
        is_full_ = true;
        return false;
    }
    last_name_ = joined.front().name;
    bool takes_more = true;
    for (Item& each : joined) {
        if (each.kind == Item::Kind::conflict || (is_due && each.change_count() != 0)) {
            takes_more = collector_.add(std::move(each)) && takes_more;
        }
    }
    return takes_more;
}

// A value that has expired since the preview would fail its condition, and so stop the plan.
bool StepFilter::is_left_out(const Item& item) const {
    const bool is_gone = item.source.empty() ? !item.wanted && has_expired(item.now, now_ns_)
                                             : has_expired(item.wanted, now_ns_);
    return item.change_count() != 0 &&
           (is_gone || (item.now && former_leases_.contains(item.name)) ||
            former_leases_.contains(item.source));
}

bool StepFilter::fits(std::span<const Item> joined) const {
    if (limits_.written != nullptr) {
        return std::ranges::all_of(joined, [this](const Item& item) {
            return item.change_count() == 0 || limits_.written->contains(item.name);
        });
    }
    // An item, its operations and their results are many objects, and the message and the command
    // each copy the content.
    constexpr std::size_t change_memory_bytes = 1500;
    const Load load(joined);
    const std::size_t count = collector_.change_count + load.change_count;
    const std::size_t bytes = collector_.written_bytes + load.written_bytes;
    return collector_.change_count == 0 ||
           (count <= limits_.changes_max && bytes <= limits_.written_bytes_max &&
            count * change_memory_bytes + 3 * bytes <= limits_.memory_bytes_max);
}

}  // namespace cairn::plan
