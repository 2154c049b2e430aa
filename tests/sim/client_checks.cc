#include "tests/sim/client_checks.h"

#include "tests/sim/random.h"

namespace cairn::sim {

void check_acknowledged(const Reference& reference, const std::string& command,
                        const server::Asked<server::Write>& write) {
    const raft::Index index = write.served.index;
    require(index != 0 && index <= reference.last_index(), "a write was acknowledged at ", index,
            " of ", reference.last_index());
    const Reference::Committed& entry = reference.at(index);
    require(entry.payload_hash == hash_of(command), "a write was acknowledged at ", index,
            ", but another one is there");
    require(!entry.is_suspended, "a suspended store acknowledged the write at ", index);
    require(digest_of(write.answer.output, {}) == digest_of(entry.output, {}), "a write at ", index,
            " was answered with another result");
}

void check_get(const Reference& reference, const server::Asked<server::Get>& get,
               HistoryOperation& operation) {
    const raft::Index index = get.served.index;
    const fsm::Value* expected = reference.value_at(operation.name, index);
    operation.exists = get.answer.value.has_value();
    require(operation.exists == (expected != nullptr), "a read of ", operation.name, " at ", index,
            operation.exists ? " found what isn't there" : " found nothing");
    if (operation.exists) {
        const fsm::Value& value = *get.answer.value;
        operation.found = *value.bytes;
        operation.found_index = value.index;
        operation.found_deadline_ns = value.deadline_ns;
        require(value.index == expected->index && *value.bytes == *expected->bytes &&
                    value.deadline_ns == expected->deadline_ns,
                "a read of ", operation.name, " at ", index, " found another value");
    }
}

void check_list(const Reference& reference, const server::Asked<server::List>& list) {
    const std::vector<std::string> names = reference.names_at(list.query.prefix, list.served.index);
    require(names.size() == list.answer.items.size() && list.answer.next.empty(), "a list at ",
            list.served.index, " has ", list.answer.items.size(), " of ", names.size());
    for (std::size_t i = 0; i < names.size(); ++i) {
        const fsm::Value& expected = *reference.value_at(names[i], list.served.index);
        const fsm::ListItem& item = list.answer.items[i];
        require(item.name == names[i] && item.value.index == expected.index &&
                    *item.value.bytes == *expected.bytes,
                "a list at ", list.served.index, " shows another ", names[i]);
    }
}

void check_usage(const Reference& reference, const server::Asked<server::GetUsage>& usage) {
    const raft::Index index = usage.served.index;
    constexpr std::uint64_t none = fsm::Limits::none;
    require(usage.answer.usage == reference.usage_at(usage.query.prefix, index) &&
                usage.answer.max_bytes.value_or(none) ==
                    (index == 0 ? none : reference.at(index).data_bytes_max),
            "another usage of ", usage.query.prefix, " was read at ", index);
}

void check_outcomes(const Reference& reference, const History& history,
                    const std::vector<SentWrite>& sent, Trace& trace) {
    for (std::size_t i = 0; i < history.size(); ++i) {
        const HistoryOperation& operation = history[i];
        if (sent[i].payload_hash == 0) {
            continue;
        }
        const std::size_t times = reference.times_committed(sent[i].payload_hash);
        require(operation.outcome != HistoryOperation::Outcome::ok || times > 0, "a write of ",
                operation.name, " was acknowledged and is lost");
        require(operation.outcome != HistoryOperation::Outcome::not_applied || times == 0,
                "a write of ", operation.name, " was answered as not applied and is in the log");
        const std::size_t times_done = reference.times_done(sent[i].payload_hash);
        require(times_done <= 1 + reference.times_forgotten(sent[i].key), "a write of ",
                operation.name, " was done twice");
        if (times_done > 1) {
            trace.sometimes("retry ran again, key forgotten");
        }
        require(!sent[i].key.empty() || times <= 1, "a write of ", operation.name,
                " is in the log ", times, " times");
    }
}

History with_repeated_writes(const Reference& reference, const History& history,
                             const std::vector<SentWrite>& sent, std::uint64_t last_client) {
    History all = history;
    std::uint64_t id = last_client;
    for (std::size_t i = 0; i < history.size(); ++i) {
        const std::size_t times = reference.times_done(sent[i].payload_hash);
        for (std::size_t time = 1; time < times; ++time) {
            HistoryOperation& again = all.emplace_back(history[i]);
            again.client = ++id;
            again.outcome = HistoryOperation::Outcome::unknown;
            again.return_ns.reset();
            again.sum.reset();
        }
    }
    return all;
}

}  // namespace cairn::sim
