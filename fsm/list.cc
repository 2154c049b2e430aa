#include "fsm/list.h"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <map>
#include <optional>
#include <unordered_set>
#include <utility>

#include "fsm/invariant.h"

namespace cairn::fsm {

namespace {

class Search {
 public:
    explicit Search(std::string_view words) {
        while (!words.empty()) {
            const std::string_view word = words.substr(0, words.find(' '));
            if (!word.empty()) {
                std::ranges::transform(word, std::back_inserter(words_.emplace_back()), lower);
            }
            words.remove_prefix(std::min(words.size(), word.size() + 1));
        }
    }

    bool matches(const Stored& stored) {
        if (words_.empty()) {
            return true;
        }
        // No word has a space in it, so none is found across the two.
        text_.assign(stored.name()).append(" ").append(*stored.bytes(), 0, searched_part_bytes);
        std::ranges::transform(text_, text_.begin(), lower);
        examined_bytes_ += text_.size();
        return std::ranges::all_of(words_, [this](const std::string& word) {
            examined_bytes_ += text_.size();
            // In linear time, whatever the text: std::string::find() isn't.
            return ::memmem(text_.data(), text_.size(), word.data(), word.size()) != nullptr;
        });
    }
    std::size_t examined_bytes() const { return examined_bytes_; }

 private:
    static char lower(char c) {
        return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c;
    }

    std::vector<std::string> words_;
    std::string text_;
    std::size_t examined_bytes_ = 0;
};

bool is_folder(std::string_view name, const ListQuery& query) {
    return query.delimiter != 0 && name.size() > query.prefix.size() &&
           name.ends_with(query.delimiter);
}

// Some of the stored values in the order of their names, with the interface that scan() needs.
struct Selection {
    using Pointers = std::vector<const Stored*>;
    struct Iterator {
        const Stored& operator*() const { return **at; }
        const Stored* operator->() const { return *at; }
        void operator++() { ++at; }
        bool operator==(const Iterator&) const = default;

        Pointers::const_iterator at;
    };

    Iterator lower_bound(std::string_view name) const {
        return {std::ranges::lower_bound(values, name, {}, &Stored::name)};
    }
    Iterator upper_bound(std::string_view name) const {
        return {std::ranges::upper_bound(values, name, {}, &Stored::name)};
    }
    Iterator end() const { return {values.end()}; }

    Pointers values;
};

template <typename Values>
auto first_after(const Values& values, std::string_view after, const ListQuery& query) {
    if (after < query.prefix) {
        return values.lower_bound(query.prefix);
    }
    if (!is_folder(after, query)) {
        return values.upper_bound(after);
    }
    std::string behind(after);
    ++behind.back();
    return values.lower_bound(behind);
}

// A page of the stored values that `is_visible` selects.
template <typename Values, typename IsVisible>
Page scan(const Values& values, const ListQuery& query, IsVisible is_visible) {
    Page page;
    Search search(query.search);
    std::size_t skipped = 0;
    std::string_view last;
    auto next = first_after(values, query.after, query);
    while (next != values.end() && next->name().starts_with(query.prefix)) {
        const std::string_view name = next->name();
        const bool is_shown = is_visible(*next);
        const bool is_over = (is_shown && page.items.size() == query.limit) ||
                             skipped >= skipped_values_max ||
                             search.examined_bytes() >= search_bytes_max;
        if (is_over && page.items.size() == query.limit) {
            page.next = page.items.back().name;
            break;
        }
        // If a skipped name looks like a folder, the next page would leave out its content.
        if (is_over && !(is_folder(last, query) && name.starts_with(last))) {
            page.next = last;
            break;
        }
        last = name;
        const std::size_t folder_end = query.delimiter == 0
                                           ? std::string_view::npos
                                           : name.find(query.delimiter, query.prefix.size());
        if (!is_shown || !search.matches(*next)) {
            ++skipped;
            ++next;
        } else if (folder_end == std::string_view::npos) {
            page.items.push_back({std::string(name), next->value()});
            ++next;
        } else {
            last = name.substr(0, folder_end + 1);
            page.items.push_back({std::string(last), {}});
            next = first_after(values, last, query);
        }
    }
    page.work = page.items.size() + skipped + search.examined_bytes() / 128;
    return page;
}

// The value that an event ended, or null.
const Value* ended_by(const Event& event) {
    if (event.kind == Event::Kind::created) {
        return nullptr;
    }
    return event.kind == Event::Kind::deleted ? &event.value : &*event.prev_value;
}

// Which values readers could see right after an entry. Overdue ones were still stored.
class PastVisibility {
 public:
    PastVisibility(const StateMachine& machine, Index at_index)
        : values_(machine.values()),
          at_index_(at_index),
          overdue_ns_(machine.history().overdue_time_ns(at_index)) {
        if (overdue_ns_ == 0) {
            return;
        }
        machine.history().for_each_after(at_index, [this](const Event& event) {
            const Value* const ended = ended_by(event);
            if (ended != nullptr && was_overdue(ended->index, ended->deadline_ns)) {
                ended_overdue_.insert(event.name);
            }
        });
    }

    bool includes(Index index, std::int64_t deadline_ns, const Bytes& lease) const {
        if (index > at_index_ || was_overdue(index, deadline_ns)) {
            return false;
        }
        if (!lease || overdue_ns_ == 0) {
            return true;
        }
        const Stored* const stored = values_.find(*lease);
        return !ended_overdue_.contains(*lease) &&
               (stored == nullptr || !was_overdue(stored->index(), stored->deadline_ns()));
    }

 private:
    bool was_overdue(Index index, std::int64_t deadline_ns) const {
        return index <= at_index_ && deadline_ns != 0 && deadline_ns <= overdue_ns_;
    }

    const StoredValues& values_;
    Index at_index_;
    std::int64_t overdue_ns_;  // 0: nothing was overdue
    std::unordered_set<std::string_view, NameHash> ended_overdue_;
};

// Needs no copy of the past: a value with an older index is unchanged, and each value that is gone
// since is in the event that ended it.
Page list_past(const StateMachine& machine, const ListQuery& query) {
    const History& history = machine.history();
    if (Cursor{query.at_index} < history.oldest()) {
        return {.too_old = true};
    }
    const PastVisibility visible(machine, query.at_index);
    Page page = scan(machine.values(), query, [&](const Stored& stored) {
        return visible.includes(stored.index(), stored.deadline_ns(), stored.lease());
    });
    const std::vector<ListItem> unchanged = std::exchange(page.items, {});
    std::map<std::string_view, const Value*> found;
    for (const ListItem& item : unchanged) {
        found.emplace_hint(found.end(), item.name, &item.value);
    }
    page.work += history.for_each_after(query.at_index, [&](const Event& event) {
        const Value* const ended = ended_by(event);
        if (ended == nullptr || ended->index > query.at_index || event.name <= query.after ||
            !event.name.starts_with(query.prefix) ||
            (!page.next.empty() && event.name > page.next) ||
            !visible.includes(ended->index, ended->deadline_ns, ended->lease)) {
            return;
        }
        found.emplace(event.name, ended);
        if (found.size() > query.limit) {
            found.erase(std::prev(found.end()));
            page.next = found.rbegin()->first;
        }
    });
    for (const auto& [name, value] : found) {
        if (!value->bytes) {
            return {.too_old = true, .work = page.work};
        }
        page.items.push_back({std::string(name), *value});
    }
    return page;
}

Page list_selected(const StateMachine& machine, const ListQuery& query,
                   const Selection& selection) {
    Page page =
        scan(selection, query, [&](const Stored& stored) { return !machine.is_overdue(stored); });
    page.work += selection.values.size();
    return page;
}

Selection tied_to(const StateMachine& machine, std::string_view lease) {
    const auto tied = machine.tied_by_lease().find(lease);
    if (tied == machine.tied_by_lease().end()) {
        return {};
    }
    return {{tied->second.begin(), tied->second.end()}};
}

// None if there are too many.
std::optional<Selection> gather(const StateMachine& machine, const Kinds& kinds) {
    Selection::Pointers found;
    const auto has_room_for = [&found](std::size_t count) {
        return found.size() + count <= gathered_values_max;
    };
    if (kinds.expiring) {
        if (!has_room_for(machine.deadlines().size())) {
            return std::nullopt;
        }
        for (const auto& deadline : machine.deadlines()) {
            found.push_back(deadline.stored);
        }
    }
    if (kinds.leases || kinds.tied) {
        for (const auto& [name, tied] : machine.tied_by_lease()) {
            if (!has_room_for((kinds.leases ? 1 : 0) + (kinds.tied ? tied.size() : 0))) {
                return std::nullopt;
            }
            if (const Stored* const lease = kinds.leases ? machine.values().find(name) : nullptr) {
                found.push_back(lease);
            }
            if (kinds.tied) {
                found.insert(found.end(), tied.begin(), tied.end());
            }
        }
    }
    std::ranges::sort(found, {}, &Stored::name);
    found.erase(std::unique(found.begin(), found.end()), found.end());
    return Selection{std::move(found)};
}

Page list_kinds(const StateMachine& machine, const ListQuery& query) {
    if (const std::optional<Selection> few = gather(machine, query.only)) {
        return list_selected(machine, query, *few);
    }
    // Leases are in the order of their names, too: walking along is cheaper than searching.
    const auto& leases = machine.tied_by_lease();
    auto next_lease = leases.lower_bound(std::max(query.prefix, query.after));
    const auto is_lease = [&](std::string_view name) {
        while (next_lease != leases.end() && next_lease->first < name) {
            ++next_lease;
        }
        return next_lease != leases.end() && next_lease->first == name;
    };
    Page page = scan(machine.values(), query, [&](const Stored& stored) {
        const bool is_selected = (query.only.leases && is_lease(stored.name())) ||
                                 (query.only.expiring && stored.deadline_ns() != 0) ||
                                 (query.only.tied && stored.lease());
        return is_selected && !machine.is_overdue(stored);
    });
    page.work += gathered_values_max;
    return page;
}

Page list_present(const StateMachine& machine, const ListQuery& query) {
    if (!query.lease.empty()) {
        return list_selected(machine, query, tied_to(machine, query.lease));
    }
    if (query.only.any()) {
        return list_kinds(machine, query);
    }
    return scan(machine.values(), query,
                [&](const Stored& stored) { return !machine.is_overdue(stored); });
}

}  // namespace

Page list(const StateMachine& machine, const ListQuery& query) {
    FSM_INVARIANT(query.limit > 0 && query.at_index <= machine.applied_index());
    const bool is_past = query.at_index != 0 && query.at_index != machine.applied_index();
    Page page = is_past ? list_past(machine, query) : list_present(machine, query);
    if (query.details) {
        for (ListItem& item : page.items) {
            item.notes = machine.notes_of(item.name, item.value.index);
            if (query.at_index == 0) {
                page.tied_counts.push_back(machine.tied_count(item.name));
            }
        }
        page.work += page.items.size();
    }
    return page;
}

}  // namespace cairn::fsm
