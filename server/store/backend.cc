#include "server/store/backend.h"

namespace cairn::server {

std::size_t value_bytes(const Write::Answer& answer) {
    std::size_t total = answer.output.value_bytes();
    for (const fsm::Bytes& value : answer.read_values) {
        total += value.or_empty().size();
    }
    return total;
}

std::size_t value_bytes(const Get::Answer& answer) {
    return answer.value ? answer.value->bytes.size() : 0;
}

std::size_t value_bytes(const List::Answer& answer) {
    std::size_t total = 0;
    for (const fsm::ListItem& item : answer.items) {
        total += item.name.size() + item.value.bytes.or_empty().size();
    }
    return total;
}

std::size_t value_bytes(const ListVersions::Answer& answer) {
    std::size_t total = 0;
    for (const fsm::PastValue& version : answer) {
        total += version.bytes.or_empty().size();
    }
    return total;
}

// The numbers of a key take about as much as a short name.
std::size_t value_bytes(const fsm::TxnReading& reading) {
    constexpr std::size_t numbers_bytes = 32;
    std::size_t total = reading.bytes;
    for (const fsm::RangeResult& range : reading.ranges) {
        total += numbers_bytes * range.items.size();
    }
    return total;
}

std::size_t value_bytes(const GetLease::Answer& answer) {
    return answer.name_bytes;
}

// A deleted value is sent twice.
std::size_t value_bytes(const ListChanges::Answer& answer) {
    constexpr std::size_t members_bytes = 32;
    std::size_t total = 0;
    for (const fsm::Event& event : answer.changes) {
        total += members_bytes + event.name.size() +
                 event.value_bytes() * (event.kind == fsm::Event::Kind::deleted ? 2 : 1);
    }
    return total;
}

std::size_t value_bytes(const ReadHistory::Answer& answer) {
    return answer.message.size();
}

std::size_t copied_bytes_of(const ListChanges::Answer& answer) {
    std::size_t total = 0;
    for (const fsm::Event& event : answer.changes) {
        total += event.memory_bytes();
    }
    return total;
}

std::size_t copied_bytes_of(const fsm::TxnReading& reading) {
    std::size_t total = 0;
    for (const fsm::RangeResult& range : reading.ranges) {
        total +=
            sizeof(fsm::RangeItem) * range.items.size() + range.name_bytes + range.copied_bytes;
    }
    return total;
}

std::size_t copied_bytes_of(const GetLease::Answer& answer) {
    return value_bytes(answer) + sizeof(std::string) * answer.names.size();
}

std::size_t copied_bytes_of(const Write::Answer& answer) {
    const fsm::Output::Kind kind = answer.output.kind;
    const bool is_copy = kind == fsm::Output::Kind::transaction || kind == fsm::Output::Kind::etcd;
    return is_copy ? answer.output.value_bytes() : 0;
}

std::size_t copied_bytes_of(const fsm::Page& page) {
    std::size_t total = page.copied_bytes;
    for (const fsm::ListItem& item : page.items) {
        total += sizeof item + item.name.size();
    }
    return total;
}

std::size_t StreamOpen::copied_bytes() const {
    return disk_bytes > reserved_bytes ? disk_bytes - reserved_bytes : 0;
}

void StreamOpen::clear_answer() {
    replay = std::vector<fsm::Event>();
    replayed_to = after.value_or(fsm::Cursor());
}

Request* data_access_of(const AnyRequest& request) {
    if (const auto* const get = std::get_if<AskedPointer<Get>>(&request)) {
        return (*get)->query.wait_ms > 0 ? nullptr : get->get();
    }
    if (const auto* const write = std::get_if<AskedPointer<Write>>(&request)) {
        return (*write)->query.wait_ms > 0 ? nullptr : write->get();
    }
    using Access =
        std::variant<AskedPointer<List>, AskedPointer<ListVersions>, AskedPointer<ReadRanges>,
                     AskedPointer<GetLease>, AskedPointer<ListLeases>, AskedPointer<ListChanges>>;
    return std::visit(
        [](const auto& some) -> Request* {
            if constexpr (requires { Access(some); }) {
                return some.get();
            } else {
                return nullptr;
            }
        },
        request);
}

}  // namespace cairn::server
