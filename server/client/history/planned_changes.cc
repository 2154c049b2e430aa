#include "server/client/history/planned_changes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/history/changes.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/secrets.h"
#include "server/client/terminal/text.h"
#include "server/client/values/write_limits.h"

namespace cairn::client {
namespace {

// The name, the partner's name, the source of the move, the lease and the value follow this header
// in the spool. Only this process reads it.
struct SpooledWriteHeader {
    std::uint64_t index;
    std::int64_t growth_bytes;
    std::int64_t expire_ns;  // 0: none
    std::size_t name_bytes;
    std::size_t value_bytes;         // npos: the name is deleted
    std::size_t partner_name_bytes;  // 0: there is no partner
    std::uint64_t partner_index;
    std::int64_t partner_growth_bytes;  // 0: it is only checked
    std::size_t moved_from_bytes;
    std::size_t lease_bytes;
    std::uint64_t type;
};

std::optional<std::string_view> bytes_if_any(const std::optional<plan::Value>& value) {
    return value ? std::optional(*value->bytes) : std::nullopt;
}

std::int64_t quota_bytes(std::string_view name, const std::optional<plan::Value>& value) {
    return value ? static_cast<std::int64_t>(
                       stored_bytes(name, *value->bytes, value->lease.or_empty()))
                 : 0;
}

// Adds who has caused a conflict of an undo.
void add_cause(const plan::Item& item, Json& line) {
    if (item.changed_by) {
        line["index"] = item.changed_by->index;
        if (const std::string_view comment = item.changed_by->attribution.comment();
            !comment.empty()) {
            line["comment"] = comment;
        }
    }
}

// Why the item isn't written, as a printable phrase that follows its name.
std::string cause_text(const plan::Item& item) {
    return item.changed_by ? "has changed since: " + change_heading(*item.changed_by)
                           : server::printable(item.detail);
}

void print_spool(const importing::Spool& text) {
    importing::SpoolReader reader(text);
    for (std::string_view part = reader.ahead(); !part.empty(); part = reader.ahead()) {
        print_or_throw(part);
        reader.skip(part.size());
    }
}

}  // namespace

void PlannedChanges::add(const plan::Item& item) {
    using Why = plan::Item::Reason;
    if (!item.is_left_alone()) {
        totals_.first_name = totals_.first_name.empty() ? item.name : totals_.first_name;
        totals_.last_name = item.name;
    }
    totals_.existing_count += item.reason == Why::exists ? 1 : 0;
    totals_.only_copy_count += item.reason == Why::only_copy ? 1 : 0;
    if (item.kind == plan::Item::Kind::conflict) {
        add_conflict(item);
    } else if (item.change_count() > 0) {
        add_change(item);
    } else if (item.reason != Why::unchanged) {
        add_left_out(item);
    }
}

void PlannedChanges::add_change(const plan::Item& item) {
    const auto& now = item.now;
    const auto& wanted = item.wanted;
    const std::int64_t expire_ns = wanted ? wanted->expire_ns : 0;
    if (item.kind == plan::Item::Kind::change) {
        const char* const note = expire_ns != 0                         ? " (with an expiry)"
                                 : now && wanted && now->expire_ns != 0 ? " (loses its expiry)"
                                                                        : "";
        show({item.name, bytes_if_any(now), bytes_if_any(wanted), note}, item.source);
    }
    if (item.is_rename) {
        show({.rest = item.source, .before = bytes_if_any(wanted), .hides_content = true}, "");
    }
    BatchOperation write{
        .name = item.name,
        .value = bytes_if_any(wanted),
        .index = now ? now->index : 0,
        .growth_bytes = quota_bytes(item.name, wanted) - quota_bytes(item.name, now),
        .lease = wanted ? wanted->lease.or_empty() : "",
        .type = wanted ? wanted->type : fsm::ValueType::unknown,
        .moved_from = item.is_rename ? item.source : item.moved_from};
    if (!item.source.empty()) {
        write.partner = {item.source, wanted->index, item.is_rename,
                         item.is_rename ? -quota_bytes(item.source, wanted) : 0};
    }
    if (item.moved_from.empty() && item.moved_to.empty()) {
        (write.lease.empty() ? offsets_ : tied_offsets_).push_back(spool(write, expire_ns));
    } else {
        moved_[item.name] = {spool(write, expire_ns), item.moved_from, item.moved_to};
    }
}

void PlannedChanges::show(FileChange change, std::string_view source) {
    totals_.changes.add(change);
    // A secret stays hidden if its copy has a harmless name.
    const bool is_secret_copy =
        session_.shows_values && !session_.json && is_secret(source, change.after.value_or(""));
    change.hides_content = change.hides_content || is_secret_copy;
    text_.append(change_text(session_, "", "", change));
    if (is_secret_copy) {
        text_.append(value_diff(source, change.before.value_or(""), change.after.value_or("")));
    }
}

void PlannedChanges::add_left_out(const plan::Item& item) {
    ++totals_.untouched.left_out;
    if (!session_.json) {
        text_.append(
            fmt::format("left out {} ({})\n", server::printable(item.name), cause_text(item)));
        return;
    }
    Json line{{"change", "left_out"}};
    set_bytes(line, "name", item.name);
    line["reason"] = item.detail;
    add_cause(item, line);
    text_.append(json_line(line.dump(-1, ' ', false, Json::error_handler_t::replace)));
}

void PlannedChanges::add_conflict(const plan::Item& item) {
    if (session_.json) {
        Json line{{"change", "conflict"}};
        set_bytes(line, "name", item.name);
        if (!item.changed_by) {
            line["reason"] = item.detail;
        }
        add_cause(item, line);
        conflict_json_.append(json_line(line.dump(-1, ' ', false, Json::error_handler_t::replace)));
    }
    if (++totals_.conflict_count <= conflicts_shown_max) {
        conflict_messages_.push_back(server::in_quotes(item.name) + " " + cause_text(item));
    }
}

void PlannedChanges::print_differences() {
    print_spool(std::exchange(text_, {}));
}

void PlannedChanges::print_conflicts() const {
    print_spool(conflict_json_);
    std::ranges::for_each(conflict_messages_, complain);
}

void PlannedChanges::clear() {
    totals_ = {};
    text_ = {};
    conflict_json_ = {};
    conflict_messages_.clear();
    writes_ = {};
    offsets_.clear();
    tied_offsets_.clear();
    moved_.clear();
}

std::uint64_t PlannedChanges::spool(const BatchOperation& operation, std::int64_t expire_ns) {
    const BatchOperation::Partner partner = operation.partner.value_or(BatchOperation::Partner());
    const SpooledWriteHeader head{
        .index = operation.index.value_or(0),
        .growth_bytes = operation.growth_bytes,
        .expire_ns = expire_ns,
        .name_bytes = operation.name.size(),
        .value_bytes = operation.value ? operation.value->size() : std::string::npos,
        .partner_name_bytes = partner.name.size(),
        .partner_index = partner.index,
        .partner_growth_bytes = partner.growth_bytes,
        .moved_from_bytes = operation.moved_from.size(),
        .lease_bytes = operation.lease.size(),
        .type = static_cast<std::uint64_t>(operation.type)};
    const std::uint64_t offset = writes_.size_bytes();
    writes_.append({reinterpret_cast<const char*>(&head), sizeof head});
    writes_.append(operation.name);
    writes_.append(partner.name);
    writes_.append(operation.moved_from);
    writes_.append(operation.lease);
    writes_.append(operation.value.value_or(""));
    return offset;
}

// Each name has at most one link in each direction, so the links form chains and rings.
void PlannedChanges::join_moves() {
    joins_next_.resize(offsets_.size());
    while (!moved_.empty()) {
        for (std::vector<std::string> names{moved_.begin()->first}; !names.empty();) {
            auto next = moved_.extract(names.back());
            names.pop_back();
            if (!next.empty()) {
                offsets_.push_back(next.mapped().offset);
                joins_next_.push_back(true);
                names.push_back(std::move(next.mapped().from));
                names.push_back(std::move(next.mapped().to));
            }
        }
        joins_next_.back() = false;
    }
}

BatchOperation PlannedChanges::operation_at(std::size_t position, bool has_checks) {
    const std::uint64_t offset = offsets_[position];
    SpooledWriteHeader head{};
    writes_.read(offset, reinterpret_cast<char*>(&head), sizeof head);
    const bool has_value = head.value_bytes != std::string::npos;
    const std::size_t moved_from_at = head.name_bytes + head.partner_name_bytes;
    const std::size_t lease_at = moved_from_at + head.moved_from_bytes;
    const std::size_t names_bytes = lease_at + head.lease_bytes;
    record_.resize(names_bytes + (has_value ? head.value_bytes : 0));
    writes_.read(offset + sizeof head, record_.data(), record_.size());
    BatchOperation operation{
        .name = record_.substr(0, head.name_bytes),
        .value =
            has_value ? std::optional(std::string_view(record_).substr(names_bytes)) : std::nullopt,
        .index = head.index,
        .growth_bytes = head.growth_bytes,
        .lease = std::string_view(record_).substr(lease_at, head.lease_bytes),
        .type = static_cast<fsm::ValueType>(head.type),
        .moved_from = std::string_view(record_).substr(moved_from_at, head.moved_from_bytes),
        .joins_next = joins_next_[position]};
    if (const bool is_deleted = head.partner_growth_bytes != 0;
        head.partner_name_bytes != 0 && (is_deleted || has_checks)) {
        operation.partner = {record_.substr(head.name_bytes, head.partner_name_bytes),
                             head.partner_index, is_deleted, head.partner_growth_bytes};
    }
    if (head.expire_ns != 0) {
        if (!clock_) {
            clock_ = WriteLimits(session_.endpoints).clock();
        }
        // If the time is over, the source has expired or was renewed. A TTL must be positive.
        operation.ttl = clock_->ttl_until(head.expire_ns).value_or("1ms");
    }
    return operation;
}

BatchSource PlannedChanges::operations(bool has_checks) {
    join_moves();
    std::ranges::copy(std::exchange(tied_offsets_, {}), std::back_inserter(offsets_));
    joins_next_.resize(offsets_.size());
    return {offsets_.size(), [this, has_checks](std::size_t position) {
                return operation_at(position, has_checks);
            }};
}

}  // namespace cairn::client
