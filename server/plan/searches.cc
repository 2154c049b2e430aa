#include "server/plan/searches.h"

#include <algorithm>
#include <iterator>
#include <vector>

namespace cairn::plan {
namespace {

// Divides at least two names into groups, each of which has a longer common prefix or one name.
std::vector<SortedNames> split_names(SortedNames names) {
    const std::size_t size = common_prefix(names).size() + 1;
    std::vector<SortedNames> groups;
    while (!names.empty()) {
        const std::string_view start = names.front().substr(0, size);
        const auto end = std::ranges::find_if(
            names, [&](std::string_view name) { return name.substr(0, size) != start; });
        groups.emplace_back(names.begin(), end);
        names = {end, names.end()};
    }
    return groups;
}

Procedure<std::optional<Problem>> add_listed_leases(Reads& reads, SortedNames names, Names& found) {
    ValueCursor leases(reads, {.prefix = common_prefix(names), .only_leases = true});
    for (const std::string_view name : names) {
        const Result<bool> is_lease = co_await leases.contains(name);
        if (!is_lease) {
            co_return is_lease.error();
        }
        if (*is_lease) {
            found.emplace(name);
        }
    }
    co_return std::nullopt;
}

}  // namespace

std::string common_prefix(SortedNames names) {
    const std::string_view first = names.front();
    return {first.begin(), std::ranges::mismatch(first, names.back()).in1};
}

Procedure<std::optional<Problem>> ValueCursor::seek(std::string_view name, std::string_view last) {
    while (true) {
        while (!is_at_end() && this->name() < name) {
            ++position_;
        }
        if (!is_at_end() || !has_more_ || (!last.empty() && query_.after >= last)) {
            co_return std::nullopt;
        }
        // A list can only begin after a name, and this one is shortly before the wanted one.
        if (name.size() > query_.prefix.size() + 1) {
            query_.after = std::max(query_.after, std::string(name.substr(0, name.size() - 1)));
        }
        query_.last = last;
        Result<ValuesPage> page = co_await reads_.list(query_);
        if (!page) {
            co_return page.error();
        }
        page_ = std::move(*page);
        position_ = 0;
        has_more_ = page_.next.has_value() || !last.empty();
        query_.after = page_.next.value_or(query_.last);
    }
}

Procedure<Result<bool>> ValueCursor::contains(std::string_view name) {
    if (std::optional<Problem> problem = co_await seek(name)) {
        co_return std::move(*problem);
    }
    co_return !is_at_end() && this->name() == name;
}

Procedure<Result<std::optional<ValuePair>>> take_pair(ValueCursor& left, ValueCursor& right,
                                                      std::string_view first_rest) {
    std::optional<std::string_view> first;
    const auto rest_of = [](const ValueCursor& cursor) {
        return std::string_view(cursor.name()).substr(cursor.prefix().size());
    };
    for (ValueCursor* const cursor : {&left, &right}) {
        if (cursor->is_at_end() || rest_of(*cursor) < first_rest) {
            const std::string name = cursor->prefix() + std::string(first_rest);
            const std::string last =
                first ? right.prefix() + left.last_read_name().substr(left.prefix().size()) : "";
            if (std::optional<Problem> problem = co_await cursor->seek(name, last)) {
                co_return std::move(*problem);
            }
        }
        if (!cursor->is_at_end() && (!first || rest_of(*cursor) < *first)) {
            first = rest_of(*cursor);
        }
    }
    if (!first) {
        co_return std::optional<ValuePair>();
    }
    const auto take = [&](ValueCursor& cursor) {
        return !cursor.is_at_end() && rest_of(cursor) == *first ? std::optional(cursor.take())
                                                                : std::nullopt;
    };
    co_return std::optional(ValuePair{std::string(*first), take(left), take(right)});
}

Procedure<std::optional<Problem>> mark_lease(ValueCursor& leases, std::string_view name,
                                             std::optional<Value>& value) {
    if (value) {
        const Result<bool> is_lease = co_await leases.contains(name);
        if (!is_lease) {
            co_return is_lease.error();
        }
        value->is_lease = *is_lease;
    }
    co_return std::nullopt;
}

// A token may have rights for several prefixes, or only for single names.
Procedure<Result<Names>> find_leases(Reads& reads, SortedNames names) {
    Names found;
    for (std::vector<SortedNames> groups(names.empty() ? 0 : 1, names); !groups.empty();) {
        const SortedNames group = groups.back();
        groups.pop_back();
        std::optional<Problem> problem = co_await add_listed_leases(reads, group, found);
        if (!problem) {
            continue;
        }
        if (problem->code() != server::Code::forbidden) {
            co_return std::move(*problem);
        }
        if (group.size() > 1) {
            std::ranges::copy(split_names(group), std::back_inserter(groups));
            continue;
        }
        const Result<std::optional<Value>> value =
            co_await reads.get(std::string(group.front()), std::nullopt);
        if (!value) {
            co_return value.error();
        }
        if (value->has_value() && (*value)->is_lease) {
            found.emplace(group.front());
        }
    }
    co_return found;
}

Procedure<Result<bool>> LeaseLookup::has_ended(const Value& then, bool is_restored) {
    if (then.lease && *then.lease != name_) {
        const Result<std::optional<Value>> lease =
            co_await reads_.get(std::string(*then.lease), std::nullopt);
        if (!lease && lease.error().code() != server::Code::forbidden) {
            co_return lease.error();
        }
        name_ = *then.lease;
        create_index_ = lease && lease->has_value() ? (*lease)->create_index : 0;
        is_tied_ = create_index_ != 0 && (*lease)->lease;
    }
    co_return then.lease &&
        (create_index_ == 0 || create_index_ > then.index || (is_tied_ && !is_restored));
}

Procedure<Result<std::size_t>> read_changes(Reads& reads, ChangesQuery query, ChangeSink sink) {
    for (bool has_more = query.since < query.until; has_more;) {
        Result<ChangesPage> page = co_await reads.changes(query);
        if (!page) {
            co_return page.error();
        }
        if (page->hidden != 0) {
            co_return page->hidden;
        }
        has_more = std::ranges::all_of(page->changes, std::ref(sink)) && !page->next.empty();
        query.after = std::move(page->next);
    }
    co_return std::size_t{0};
}

Procedure<std::optional<Problem>> find_changes(Reads& reads, SortedNames names, ChangesQuery query,
                                               ChangeSink sink) {
    std::vector<std::pair<SortedNames, std::string>> searches;  // each with its cursor
    if (!names.empty() && query.since < query.until) {
        searches.emplace_back(names, "");
    }
    while (!searches.empty()) {
        const auto [group, after] = std::move(searches.back());
        searches.pop_back();
        query.after = after;
        query.bounds = {std::string(group.front()), std::string(group.back()) + '\0'};
        Result<ChangesPage> page = co_await reads.changes(query);
        if (!page) {
            co_return page.error();
        }
        std::size_t found_count = 0;
        for (Change& change : page->changes) {
            if (std::ranges::binary_search(group, std::string_view(change.name))) {
                ++found_count;
                if (!sink(change)) {
                    co_return std::nullopt;
                }
            }
        }
        if (page->next.empty()) {
            continue;
        }
        // If other names between these change often, narrower searches leave them out.
        constexpr std::size_t parts_max = 16;
        const bool is_busy = 2 * found_count < page->changes.size();
        const std::size_t size = is_busy ? group.size() / parts_max + 1 : group.size();
        for (std::size_t at = 0; at < group.size(); at += size) {
            searches.emplace_back(group.subspan(at, std::min(size, group.size() - at)), page->next);
        }
    }
    co_return std::nullopt;
}

}  // namespace cairn::plan
