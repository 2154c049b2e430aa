#include "fsm/values/list.h"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <optional>
#include <utility>

#include "fsm/invariant.h"

namespace cairn::fsm {

namespace {

class Search {
 public:
    Search(std::string_view words, std::size_t value_bytes_max)
        : value_bytes_max_(value_bytes_max) {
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
        text_.assign(stored.name()).append(" ").append(*stored.bytes(), 0, value_bytes_max_);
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

    std::size_t value_bytes_max_;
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
    Iterator end() const { return {values.end()}; }

    Pointers values;
};

// The smallest name that can follow `after` in the list.
std::string name_after(std::string_view after, const ListQuery& query) {
    if (after.empty() || after < query.prefix) {
        return std::string(query.prefix);
    }
    return is_folder(after, query) ? end_of_prefix(after) : std::string(after) + '\0';
}

template <typename Values>
auto first_after(const Values& values, std::string_view after, const ListQuery& query) {
    return values.lower_bound(name_after(after, query));
}

// A page of the stored values that `is_visible` selects.
template <typename Values, typename IsVisible>
Page scan(const Values& values, const ListQuery& query, IsVisible is_visible) {
    Page page;
    Search search(query.search, query.searches_values ? searched_part_bytes : 0);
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

Page list_selected(const StateMachine& machine, const ListQuery& query,
                   const Selection& selection) {
    Page page =
        scan(selection, query, [&](const Stored& stored) { return !machine.is_overdue(stored); });
    page.work += selection.values.size();
    return page;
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
        for (const auto& [name, tied] : machine.leases().ties()) {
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
    const auto& leases = machine.leases().ties();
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
        const LeaseIndex::Tied& tied = machine.leases().tied_to(query.lease);
        return list_selected(machine, query, {{tied.begin(), tied.end()}});
    }
    if (query.only.any()) {
        return list_kinds(machine, query);
    }
    return scan(machine.values(), query,
                [&](const Stored& stored) { return !machine.is_overdue(stored); });
}

}  // namespace

Page list(const StateMachine& machine, const ListQuery& query) {
    FSM_INVARIANT(query.limit > 0);
    Page page = list_present(machine, query);
    if (query.details) {
        for (ListItem& item : page.items) {
            item.notes = machine.notes_of(item.name, item.value.index);
            page.tied_counts.push_back(machine.leases().tied_count(item.name));
        }
        page.work += page.items.size();
    }
    return page;
}

// One value beyond the limit shows that there are more. A folder can hide any number of them.
PastList::PastList(const ListQuery& query, Index at_index, bool is_one)
    : prefix_bytes_(query.prefix.size()),
      limit_(query.limit),
      delimiter_(query.delimiter),
      has_details_(query.details),
      first_(name_after(query.after, query)),
      end_(is_one ? ""
           : query.last.starts_with(query.prefix) && !query.last.empty()
               ? std::string(query.last) + '\0'
               : end_of_prefix(query.prefix)),
      scan_(
          {.names = {first_, end_, true},
           .at_index = at_index,
           .values_max = delimiter_ != 0 ? skipped_values_max : std::min(limit_, SIZE_MAX - 1) + 1,
           .hides_overdue = true}) {}

ScanProgress PastList::step(const StateMachine& machine, std::size_t& work_left) {
    while (page_.next.empty() && !scan_.is_at_end()) {
        const ScanProgress progress =
            scan_.step(machine, work_left, std::bind_front(&PastList::add, this));
        if (progress != ScanProgress::done) {
            return progress;
        }
        if (!page_.items.empty() && !page_.items.back().value.bytes) {
            scan_.skip_to(end_of_prefix(page_.items.back().name));
        }
    }
    for (std::size_t i = 0; has_details_ && i < page_.items.size(); ++i) {
        page_.items[i].notes = machine.notes_of(page_.items[i].name, page_.items[i].value.index);
    }
    return ScanProgress::done;
}

bool PastList::add(std::string_view name, Value value, std::size_t copied_bytes) {
    constexpr std::size_t copied_bytes_max = std::size_t{1} << 20;
    if (page_.items.size() == limit_ || page_.copied_bytes > copied_bytes_max) {
        page_.next = page_.items.back().name;
        return false;
    }
    const std::size_t folder_end =
        delimiter_ == 0 ? std::string_view::npos : name.find(delimiter_, prefix_bytes_);
    if (folder_end != std::string_view::npos) {
        page_.items.push_back({std::string(name.substr(0, folder_end + 1)), {}});
        return false;
    }
    page_.copied_bytes += copied_bytes;
    page_.items.push_back({std::string(name), std::move(value)});
    return true;
}

}  // namespace cairn::fsm
