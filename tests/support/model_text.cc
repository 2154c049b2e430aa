#include "tests/support/model_text.h"

#include "cairn/server/v1/transaction.pb.h"

namespace cairn::fsm::test {

namespace {

using server::v1::TransactionFailure;
using server::v1::TransactionOutput;
using server::v1::TransactionResult;

std::string result_text(const TransactionResult& result) {
    if (result.has_put()) {
        const TransactionResult::Put& put = result.put();
        return std::string(put.created() ? " created " : " put ") + std::to_string(put.index()) +
               (put.has_prev_value()
                    ? " was " + short_text(put.prev_value().value(), put.prev_value().index(),
                                           put.prev_lease())
                    : "") +
               ";";
    }
    if (result.has_add()) {
        return " sum " + std::to_string(result.add().value()) + "#" +
               std::to_string(result.add().index()) + ";";
    }
    if (result.has_delete_()) {
        return " deleted " + std::to_string(result.delete_().deleted()) + ";";
    }
    if (result.has_get()) {
        const auto& value = result.get().value();
        return result.get().has_value()
                   ? " got " + short_text(value.value(), value.index(), result.get().lease()) +
                         (result.get().has_expire() ? " expires;" : ";")
                   : " got nothing;";
    }
    return result.has_check() ? " checked;" : "?";
}

std::string transaction_text(const Output& output) {
    TransactionOutput message;
    if (!output.value || !message.ParseFromString(std::string(*output.value->bytes)) ||
        message.index() != output.index ||
        (output.status == Status::conflict) != (message.failed_size() > 0)) {
        return "not coherent";
    }
    std::string text = "transaction " + std::to_string(message.index()) + ":";
    for (const TransactionFailure& failure : message.failed()) {
        text += failure_text(static_cast<int>(failure.operation()), failure.name(),
                             failure.current_index(), failure.reason());
    }
    for (const TransactionResult& result : message.results()) {
        text += result_text(result);
    }
    return text;
}

std::string first_text(const Output& output) {
    const std::string index = std::to_string(output.index);
    if (output.kind == Output::Kind::transaction &&
        (output.status == Status::ok || output.status == Status::conflict)) {
        return transaction_text(output);
    }
    switch (output.status) {
        case Status::not_found:
            return "not found";
        case Status::conflict:
            return "conflict " + index;
        case Status::already_exists:
            return "exists " + index;
        case Status::invalid:
            return "invalid";
        case Status::idempotency_mismatch:
            return "mismatch";
        case Status::store_full:
            return "store full";
        case Status::grant_full:
            return "grant full";
        case Status::ok:
            break;
        default:
            return "refused";
    }
    switch (output.kind) {
        case Output::Kind::none:
            return "none";
        case Output::Kind::get:
            return "got " + text(*output.value);
        case Output::Kind::set:
            return (output.created ? "created " : "set ") + index;
        case Output::Kind::update:
            return "updated " + index + " was " + text(*output.prev_value);
        case Output::Kind::remove:
            return "removed " + text(*output.value);
        case Output::Kind::etcd:
            return "etcd";
        case Output::Kind::tokens:
        case Output::Kind::transaction:
            break;
    }
    return "?";
}

}  // namespace

std::string short_text(const std::string& bytes, Index index, std::string_view lease) {
    return bytes + "#" + std::to_string(index) +
           (lease.empty() ? "" : " with " + std::string(lease));
}

std::string long_text(const std::string& bytes, Index index, std::string_view lease,
                      std::int64_t deadline_ns) {
    return short_text(bytes, index, lease) + "@" + std::to_string(deadline_ns);
}

std::string failure_text(int number, const std::string& name, Index current, int reason) {
    return " " + std::to_string(static_cast<std::uint64_t>(number)) + " " + name + " " +
           std::to_string(current) + " " + std::to_string(static_cast<std::uint64_t>(reason)) + ";";
}

std::string text(const Value& value) {
    return long_text(std::string(*value.bytes), value.index, value.lease.or_empty(),
                     value.deadline_ns);
}

std::string text(const Output& output) {
    return first_text(output) +
           (output.replayed ? " replayed of " + std::to_string(output.first_applied_index) : "");
}

std::vector<std::string> texts(const std::vector<Event>& events) {
    std::vector<std::string> lines;
    for (const Event& event : events) {
        const char* kinds[] = {"created ", "updated ", "deleted "};
        std::string line = event.expired ? "expired " : kinds[static_cast<int>(event.kind)];
        line += event.name + " " + text(event.value);
        lines.push_back(event.prev_value ? line + " was " + text(*event.prev_value) : line);
    }
    return lines;
}

std::vector<std::string> texts(const std::vector<PastValue>& versions) {
    std::vector<std::string> lines;
    for (const PastValue& version : versions) {
        const char* const deletion = version.notes.expired ? "expired" : "deleted";
        lines.push_back(short_text(std::string(version.bytes ? *version.bytes : deletion),
                                   version.index, version.lease.or_empty()) +
                        (version.notes.is_truncated ? " and others" : ""));
    }
    return lines;
}

}  // namespace cairn::fsm::test
