#include "server/client/history/reversal.h"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/values/name_range.h"
#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/text.h"
#include "server/client/values/plan_writer.h"

namespace cairn::client {
namespace {

// The name and the value follow this header in the spool. Only this process reads it.
struct SpooledWriteHeader {
    std::uint64_t index;
    std::size_t replaced_bytes;
    std::int64_t growth_bytes;
    std::size_t name_bytes;
    std::size_t value_bytes;  // npos: the name is deleted
};

bool is_unchanged(const Difference& difference) {
    const auto& [now, then] = difference;
    return now && then ? now->bytes == then->bytes && now->expires == then->expires &&
                             now->lease == then->lease
                       : !now && !then;
}

std::optional<std::string_view> bytes_if_any(const std::optional<StoredValue>& value) {
    return value ? std::optional<std::string_view>(value->bytes) : std::nullopt;
}

}  // namespace

std::optional<std::string_view> left_out_reason(std::string_view name,
                                                const Difference& difference) {
    const auto& [now, then] = difference;
    if (fsm::is_reserved(name)) {
        return "is a lease of the etcd API";
    }
    // A lock is created with its TTL. A TTL on a value that was permanent is an override.
    if (now && then && !then->expires && now->lease.empty() && then->lease.empty() &&
        now->create_index <= then->index) {
        return std::nullopt;
    }
    if (now && (now->expires || !now->lease.empty())) {
        return now->expires ? "has an expiry" : "has a lease";
    }
    if (then && (then->expires || !then->lease.empty())) {
        return then->expires ? "had an expiry" : "had a lease";
    }
    // Deleting a lease would also delete the values that are tied to it.
    if (now && now->is_lease && !then) {
        return "is the lease of other values";
    }
    return std::nullopt;
}

std::string revert_line(const Session& session, std::string_view first, std::string_view last,
                        std::uint64_t index) {
    const std::string_view common(first.begin(), std::ranges::mismatch(first, last).in1);
    const std::string_view folder = common.substr(0, common.rfind('/') + 1);
    const std::string words = fmt::format("--to {} --dry-run{}", index, session.connection.words);
    if (folder.empty()) {
        return server::printable(
            fmt::format("cairn revert FOLDER {} for each folder, or cairn get NAME --at {}{} for "
                        "the earlier value of a name",
                        words, index, session.connection.words));
    }
    return server::printable(
        folder.starts_with('-')
            ? fmt::format("cairn revert {} -- {}", words, server::shell_word(folder))
            : fmt::format("cairn revert {} {}", server::shell_word(folder), words));
}

void find_ties(Session& session, const std::string& name, Difference& difference) {
    // Only a deletion would take the tied values with it.
    if (!difference.now || difference.then || left_out_reason(name, difference)) {
        return;
    }
    const auto page = call_or_throw(
        session, ListValues{.prefix = name, .limit = 1, .keys_only = true, .with_details = true});
    for (const Json& value : page->values) {
        difference.now->is_lease = name_of(value) == name && value.contains("tied");
    }
}

void Reversal::add(const std::string& name, const Difference& difference) {
    if (is_unchanged(difference)) {
        ++untouched_.equal;
        return;
    }
    if (const auto reason = left_out_reason(name, difference)) {
        ++untouched_.left_out;
        Json line{{"change", "left_out"}};
        set_bytes(line, "name", name);
        line["reason"] = *reason;
        print_or_throw(session_.json
                           ? json_line(line.dump())
                           : fmt::format("left out {} ({})\n", server::printable(name), *reason));
        return;
    }
    const auto& [now, then] = difference;
    const FileChange change{name, bytes_if_any(now), bytes_if_any(then),
                            now && then && now->expires ? " (loses its expiry)" : ""};
    counts_.add(change);
    plan(planned_operation(name, now ? &*now : nullptr, change.after));
    print_changes(session_, "", "", {&change, 1}, !options_.keys_only);
}

void Reversal::plan(const BatchOperation& operation) {
    offsets_.push_back(spool_.size_bytes());
    const SpooledWriteHeader head{operation.index.value_or(0), operation.replaced_bytes,
                                  operation.growth_bytes, operation.name.size(),
                                  operation.value ? operation.value->size() : std::string::npos};
    spool_.append({reinterpret_cast<const char*>(&head), sizeof head});
    spool_.append(operation.name);
    spool_.append(operation.value.value_or(""));
}

BatchOperation Reversal::operation_at(std::size_t position) {
    const std::uint64_t offset = offsets_[position];
    SpooledWriteHeader head{};
    spool_.read(offset, reinterpret_cast<char*>(&head), sizeof head);
    const bool has_value = head.value_bytes != std::string::npos;
    record_.resize(head.name_bytes + (has_value ? head.value_bytes : 0));
    spool_.read(offset + sizeof head, record_.data(), record_.size());
    return {.name = record_.substr(0, head.name_bytes),
            .value = has_value ? std::optional(std::string_view(record_).substr(head.name_bytes))
                               : std::nullopt,
            .index = head.index,
            .replaced_bytes = head.replaced_bytes,
            .growth_bytes = head.growth_bytes};
}

int Reversal::apply(std::string rest_advice, bool is_folder) {
    if (!is_folder && spool_.size_bytes() == 0 && untouched_.left_out > 0) {
        if (session_.json) {
            print_summary(session_, options_.dry_run, counts_, untouched_, {});
        }
        throw Failure(
            "nothing was changed, because every name that differs is left out; cairn changes "
            "--diff shows the earlier values, for cairn set; to remove a new value, use cairn "
            "delete");
    }
    PlanWriter writer(
        options_, session_,
        {offsets_.size(), [this](std::size_t position) { return operation_at(position); }},
        std::move(rest_advice));
    writer.free_space_first();
    writer.announce();
    const int status = writer.apply(counts_, untouched_);
    // exit_condition promises that nothing was changed.
    return status == exit_condition && writer.has_written() ? exit_refused : status;
}

}  // namespace cairn::client
