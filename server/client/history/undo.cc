#include "server/client/history/undo.h"

#include <algorithm>
#include <deque>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/failure.h"
#include "server/client/history/changes.h"
#include "server/client/history/reversal.h"
#include "server/client/output.h"

namespace cairn::client {
namespace {

class Undo {
 public:
    Undo(const Options& options, Endpoints& endpoints) : options_(options), endpoints_(endpoints) {}

    int run();

 private:
    // These return the exit status.
    int read_entry();
    int find_leases();
    // `names` are sorted. It may stop at the first conflicts.
    int find_conflicts(std::span<const std::string_view> names);
    int report_conflicts(const std::string& revert) const;

    // False: the change lacks a value.
    bool add_change(const Json& change);

    const Options& options_;
    Endpoints& endpoints_;
    std::map<std::string, Difference> differences_;  // `now` is right after the entry
    std::uint64_t held_bytes_ = 0;
    std::map<std::string, Json> conflicts_;  // the newest change of each name
};

int Undo::run() {
    int status = read_entry();
    if (status != exit_done) {
        return status;
    }
    std::vector<std::string_view> names;
    for (const auto& [name, difference] : differences_) {
        if (left_out_reason(name, difference).empty()) {
            names.push_back(name);
        }
    }
    std::string revert;
    if (!names.empty()) {
        revert = revert_line(options_, names.front(), names.back(), options_.undone_index - 1);
        status = find_conflicts(names);
    }
    if (status == exit_done) {
        status = conflicts_.empty() ? find_leases() : report_conflicts(revert);
    }
    if (status != exit_done) {
        return status;
    }
    Reversal reversal(options_, endpoints_);
    for (const auto& [name, difference] : differences_) {
        if (!reversal.add(name, difference)) {
            return exit_refused;
        }
    }
    return reversal.apply("for the rest, see " + revert);
}

int Undo::read_entry() {
    const std::uint64_t index = options_.undone_index;
    const Options entry{
        .json = options_.json, .since = std::to_string(index - 1), .until = std::to_string(index)};
    std::uint64_t hidden = 0;
    bool is_valid = true;
    const int status = for_each_change_page(entry, endpoints_, [&](const Json& page) {
        hidden = number_of(page, "hidden");
        is_valid = std::ranges::all_of(page["changes"],
                                       [this](const Json& change) { return add_change(change); });
        return is_valid && hidden == 0 && held_bytes_ <= held_bytes_max();
    });
    if (status != exit_done || !is_valid) {
        return is_valid ? status : foreign_answer({.endpoint = endpoints_.current()});
    }
    if (hidden != 0) {
        complain(fmt::format(
            "this token can't read {} of the changes at index {}, so it can't undo them all; use "
            "another token, or cairn revert for your own folder",
            hidden, index));
        return exit_refused;
    }
    if (held_bytes_ > held_bytes_max()) {
        complain(fmt::format(
            "the changes at index {} are too large for the memory of this machine; use cairn "
            "revert PREFIX --to {}",
            index, index - 1));
        return exit_refused;
    }
    if (differences_.empty()) {
        complain(fmt::format("no value was changed at index {}; cairn changes lists the indexes",
                             index));
        return exit_not_found;
    }
    return exit_done;
}

// Changes come newest first, and a name can have several in one entry.
bool Undo::add_change(const Json& change) {
    const std::string type = string_of(change, "type");
    const bool is_expiry = member_of(change, "expired") == true;
    const auto [entry, is_newest] = differences_.try_emplace(name_of(change));
    auto& [now, then] = entry->second;
    if (is_newest && type != "deleted") {
        now = stored_value_of(change);
    }
    // An expiry isn't part of the write: for that, the value was gone already.
    if (is_newest || !is_expiry) {
        then = stored_value_of(member_of(change, "prev_value"));
    }
    held_bytes_ += held_bytes(entry->first.size(),
                              (now ? now->bytes.size() : 0) + (then ? then->bytes.size() : 0));
    return number_of(change, "index") == options_.undone_index &&
           (!is_newest || now || type == "deleted") &&
           (then || type == "created" || (is_expiry && !is_newest));
}

// The conditions of a write wouldn't do: they miss a name that was created and deleted again, and
// those of a later step are checked too late.
int Undo::find_conflicts(std::span<const std::string_view> names) {
    const std::string_view first = names.front();
    const Options later{
        .json = options_.json,
        .name = std::string(first.begin(), std::ranges::mismatch(first, names.back()).in1),
        .keys_only = true,
        .since = std::to_string(options_.undone_index)};
    bool is_busy = false;
    int status = for_each_change_page(later, endpoints_, [&](const Json& page) {
        for (const Json& change : page["changes"]) {
            if (const std::string name = name_of(change);
                std::ranges::binary_search(names, std::string_view(name))) {
                conflicts_.try_emplace(name, change);
            }
        }
        is_busy = page.contains("next") && names.size() > 1;
        return conflicts_.empty() && !is_busy;
    });
    // Other names have changed often under the common prefix. Each half may have a longer one.
    const std::size_t half = names.size() / 2;
    for (const auto part : {names.first(half), names.subspan(half)}) {
        if (is_busy && status == exit_done && conflicts_.empty()) {
            status = find_conflicts(part);
        }
    }
    return status;
}

int Undo::report_conflicts(const std::string& revert) const {
    constexpr std::size_t shown_max = 10;
    std::size_t count = 0;
    for (const auto& [name, change] : conflicts_) {
        if (options_.json) {
            Json line{{"change", "conflict"}};
            set_bytes(line, "name", name);
            line["index"] = number_of(change, "index");
            print(json_line(line.dump()));
        }
        if (++count <= shown_max) {
            complain(server::in_quotes(name) + " has changed since: " + change_heading(change));
        }
    }
    if (count > shown_max) {
        complain(fmt::format("at least {} more names have changed since", count - shown_max));
    }
    complain("nothing was changed; to take back the later changes too, see " + revert);
    return exit_condition;
}

// Asks which of the values to delete have others tied to them, because the history doesn't say.
int Undo::find_leases() {
    for (auto& [name, difference] : differences_) {
        if (!difference.now || difference.then || !left_out_reason(name, difference).empty()) {
            continue;
        }
        const Options first{.verb = Verb::list,
                            .json = options_.json,
                            .name = name,
                            .limit = 1,
                            .keys_only = true,
                            .with_details = true};
        Json page;
        if (const int status = PageReader(first, endpoints_).read(page); status != exit_done) {
            return status;
        }
        for (const Json& value : page["values"]) {
            difference.now->is_lease = name_of(value) == name && value.contains("tied");
        }
    }
    return exit_done;
}

// The values of a list in order, with one page in memory.
class ValueQueue {
 public:
    ValueQueue(const Options& options, Endpoints& endpoints)
        : prefix_(options.name), endpoints_(endpoints), reader_(options, endpoints, false) {}

    // Reads until there is a value, or the list ends. Returns the exit status.
    int fill() {
        while (values_.empty() && reader_.has_more()) {
            Json page;
            if (const int status = reader_.read(page); status != exit_done) {
                return status;
            }
            for (const Json& value : page["values"]) {
                std::string name = name_of(value);
                std::optional<StoredValue> stored = stored_value_of(value);
                if (!stored || !name.starts_with(prefix_)) {
                    return foreign_answer({.endpoint = endpoints_.current()});
                }
                values_.emplace_back(std::move(name), *std::move(stored));
            }
        }
        return exit_done;
    }

    // Null at the end.
    const std::string* next_name() const {
        return values_.empty() ? nullptr : &values_.front().first;
    }

    // None if the next value has another name.
    std::optional<StoredValue> take(const std::string& name) {
        if (values_.empty() || values_.front().first != name) {
            return std::nullopt;
        }
        StoredValue value = std::move(values_.front().second);
        values_.pop_front();
        return value;
    }

 private:
    std::string prefix_;
    Endpoints& endpoints_;
    PageReader reader_;
    std::deque<std::pair<std::string, StoredValue>> values_;
};

int merge_and_revert(const Options& options, Endpoints& endpoints) {
    Options past = options;
    past.keys_only = false;  // that option only shortens the output
    // The present needs no single moment, because each write has a condition. Only such a list
    // shows which values are leases.
    Options present = past;
    present.at.clear();
    present.with_details = true;
    ValueQueue then(past, endpoints);
    ValueQueue now(present, endpoints);
    Reversal reversal(options, endpoints);
    for (bool is_first = true;; is_first = false) {
        for (ValueQueue* const queue : {&then, &now}) {
            if (const int status = queue->fill(); status != exit_done) {
                return status;
            }
        }
        const std::string* const past_name = then.next_name();
        const std::string* const present_name = now.next_name();
        if (past_name == nullptr && present_name == nullptr) {
            if (is_first) {
                complain("there are no values under " + server::in_quotes(options.name) +
                         ", now or at that moment; for a single value, use cairn history");
            }
            return reversal.apply("run the command again for the rest, with --to " + options.at);
        }
        const std::string name = past_name == nullptr      ? *present_name
                                 : present_name == nullptr ? *past_name
                                                           : std::min(*past_name, *present_name);
        if (!reversal.add(name, {now.take(name), then.take(name)})) {
            return exit_refused;
        }
    }
}

template <class Command>
int catching_spool_failure(const Command& command) {
    try {
        return command();
    } catch (const importing::Failure& failure) {
        complain(failure.what());
        return exit_refused;
    }
}

}  // namespace

int undo_entry(const Options& options, Endpoints& endpoints) {
    return catching_spool_failure([&] { return Undo(options, endpoints).run(); });
}

int revert_folder(const Options& options, Endpoints& endpoints) {
    return catching_spool_failure([&] { return merge_and_revert(options, endpoints); });
}

}  // namespace cairn::client
