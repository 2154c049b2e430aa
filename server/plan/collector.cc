#include "server/plan/collector.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "fsm/text.h"
#include "fsm/transaction.h"
#include "server/service/value_calls.h"

namespace cairn::plan {
namespace {

constexpr std::size_t preview_bytes_max = std::size_t{2} << 20;
constexpr std::size_t operation_bytes = 24;  // of a command, without names and content
constexpr std::size_t listed_conflicts_max = 1000;
constexpr std::size_t listed_skips_max = 10'000;
// For the texts in each of these two lists. A short request can make every name long.
constexpr std::size_t listed_bytes_max = std::size_t{4} << 20;

// Returns an upper bound for the size of the bytes as a JSON string, or in base64.
std::size_t json_bytes(std::string_view bytes) {
    if (!fsm::is_valid_utf8(bytes)) {
        return (bytes.size() + 2) / 3 * 4;
    }
    std::size_t size = bytes.size();
    for (const char c : bytes) {
        size += static_cast<unsigned char>(c) < ' ' ? 5U : c == '"' || c == '\\' ? 1U : 0U;
    }
    return size;
}

// The same for the texts of an item, without its values. A renamed value has two entries.
std::size_t json_bytes(const Item& item) {
    const fsm::Attribution notes =
        item.changed_by ? item.changed_by->attribution : fsm::Attribution();
    return (item.deletes_source() ? 2U : 1U) * (json_bytes(item.name) + json_bytes(item.source)) +
           json_bytes(item.moved_from) + json_bytes(item.moved_to) + json_bytes(item.detail) +
           json_bytes(notes.author()) + json_bytes(notes.comment());
}

std::size_t json_bytes(const std::optional<Value>& value) {
    constexpr std::size_t fields_bytes = 160;
    return value ? fields_bytes + json_bytes(value->bytes.or_empty()) +
                       json_bytes(value->lease.or_empty())
                 : 0;
}

const std::string& source_of_move(const Item& item) {
    return item.is_rename ? item.source : item.moved_from;
}

void set_put(const Item& item, std::int64_t now_ns,
             server::v1::TransactionOperation::Put& message) {
    const Value& wanted = *item.wanted;
    server::Put put{.name = item.name,
                    .value = std::string(*wanted.bytes),
                    .create = !item.now,
                    .lease = std::string(wanted.lease.or_empty()),
                    .marks = {.is_lock = false, .type = wanted.type}};
    if (item.now) {
        put.prev_index = item.now->index;
    }
    if (wanted.expire_ns != 0) {
        put.ttl_ns = std::clamp<std::int64_t>(wanted.expire_ns - now_ns, 1, fsm::ttl_ns_max);
        fsm::set_timestamp(wanted.expire_ns, *message.mutable_expire());
    }
    move_put(put, message);
    message.set_moved_from(source_of_move(item));
}

}  // namespace

std::size_t written_bytes_of(const Item& item) {
    const std::size_t operations = 1U + (item.source.empty() ? 0 : 1);
    return operations * operation_bytes + item.name.size() + item.source.size() +
           source_of_move(item).size() + content_bytes(item.wanted) +
           (item.wanted ? item.wanted->lease.or_empty().size() : 0);
}

bool fits_transaction(std::size_t change_count, std::size_t written_bytes,
                      std::size_t body_bytes_max) {
    return written_bytes <= body_bytes_max &&
           std::cmp_less_equal(change_count, fsm::transaction_operations_max);
}

bool Collector::add(Item item) {
    const std::size_t name_bytes =
        item.name.size() + item.source.size() + item.moved_from.size() + item.moved_to.size();
    const bool is_change = item.change_count() != 0;
    result.has_conflicts = result.has_conflicts || item.kind == Item::Kind::conflict;
    if (is_dry_run_) {
        held_bytes +=
            sizeof(Item) + name_bytes + content_bytes(item.now) + content_bytes(item.wanted);
        result.response_bytes +=
            json_bytes(item.now) + (item.deletes_source() ? 2U : 1U) * json_bytes(item.wanted);
        list(std::move(item));
        return held_bytes < preview_bytes_max;
    }
    const bool is_skip = !is_change && item.kind == Item::Kind::skipped;
    if (is_skip && ++skip_count_ > listed_skips_max) {
        result.is_truncated = true;
        return true;
    }
    if (!item.is_left_alone() && item.reason != Item::Reason::conflict) {
        depended_names.insert(depended_names.end(), item.name);
        if (!item.source.empty()) {
            depended_names.insert(item.source);
        }
        held_bytes += sizeof(Item) + name_bytes;
    }
    skip_bytes_ += is_skip ? json_bytes(item) : 0;
    if (is_skip && skip_bytes_ > listed_bytes_max) {
        result.is_truncated = true;
        return true;
    }
    if (is_change) {
        count_change(item);
    } else {
        if (sync_ == nullptr || item.reason != Item::Reason::unchanged) {
            item.now.reset();
        }
        item.wanted.reset();
    }
    if (item.now) {
        item.now->bytes = nullptr;
    }
    if (item.kind == Item::Kind::conflict) {
        ++conflict_count_;
        conflict_bytes_ += json_bytes(item);
    }
    held_bytes += sizeof(Item) + name_bytes + content_bytes(item.now) + content_bytes(item.wanted);
    list(std::move(item));
    return !is_too_large && conflict_count_ < listed_conflicts_max &&
           conflict_bytes_ < listed_bytes_max;
}

void Collector::list(Item item) {
    constexpr std::size_t entry_fields_bytes = 72;
    const unsigned entries = item.deletes_source() || item.changed_by || !item.moved_from.empty() ||
                                     !item.moved_to.empty()
                                 ? 2
                                 : 1;
    result.response_bytes += entries * entry_fields_bytes + json_bytes(item);
    result.items.push_back(std::move(item));
}

void Collector::count_change(const Item& item) {
    change_count += item.change_count();
    written_bytes += written_bytes_of(item);
    is_too_large = !fits_transaction(change_count, written_bytes, body_bytes_max_);
}

server::v1::Transaction Collector::take_transaction(std::int64_t now_ns, Index planned_at,
                                                    fsm::Version version) {
    server::v1::Transaction transaction;
    transaction.set_omits_prev_values(true);
    transaction.set_spares_leases(true);  // a new tie doesn't change the index of its lease
    // Tied values come last, because an undo may restore their lease too.
    for (const bool are_tied : {false, true}) {
        for (Item& item : result.items) {
            if (item.change_count() != 0 && (item.wanted && item.wanted->lease) == are_tied) {
                add_operations(item, now_ns, transaction);
                if (item.wanted) {
                    item.wanted->bytes = nullptr;
                }
            }
        }
    }
    const bool checks_folder = result.summary.permanent_count && version >= fsm::moves_version;
    if (sync_ != nullptr) {
        add_checks(checks_folder, transaction);
    }
    if (checks_folder) {
        server::v1::TransactionOperation::Check& check =
            *transaction.add_operations()->mutable_check();
        fsm::set_any_name(sync_->prefix, check);
        check.set_index(planned_at);
        check.set_permanent_count(*result.summary.permanent_count);
    }
    return transaction;
}

// Without them, two syncs that change different names would both succeed, and leave a mixture of
// their values.
void Collector::add_checks(bool only_temporary, server::v1::Transaction& transaction) const {
    std::size_t bytes = written_bytes;
    for (const Item& item : result.items) {
        if (item.reason != Item::Reason::unchanged ||
            (only_temporary && !item.now->is_temporary())) {
            continue;
        }
        bytes += operation_bytes + item.name.size();
        // One operation stays free for the check of the folder.
        if (bytes > body_bytes_max_ ||
            transaction.operations_size() + 1 >= fsm::planned_operations_max) {
            return;
        }
        server::v1::TransactionOperation::Check& check =
            *transaction.add_operations()->mutable_check();
        fsm::set_any_name(item.name, check);
        check.set_index(item.now->index);
    }
}

void Collector::add_operations(const Item& item, std::int64_t now_ns,
                               server::v1::Transaction& transaction) const {
    const auto add = [&transaction](const std::string& name, Index index, bool deletes) {
        server::v1::TransactionOperation& operation = *transaction.add_operations();
        if (deletes) {
            fsm::set_any_name(name, *operation.mutable_delete_());
            operation.mutable_delete_()->set_prev_index(index);
        } else {
            fsm::set_any_name(name, *operation.mutable_check());
            operation.mutable_check()->set_index(index);
        }
    };
    if (item.wanted) {
        set_put(item, now_ns, *transaction.add_operations()->mutable_put());
    } else {
        add(item.name, item.now->index, true);
    }
    if (!item.source.empty()) {
        add(item.source, item.wanted->index, item.deletes_source());
    }
}

}  // namespace cairn::plan
