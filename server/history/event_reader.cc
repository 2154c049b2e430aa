#include "server/history/event_reader.h"

#include <optional>
#include <utility>

namespace cairn::history {
namespace {

// Returns null if the file doesn't have the source.
IoResult<fsm::Bytes> ended_bytes_in(const EventReader& reader, const FileSpan& span,
                                    const Record& record) {
    fsm::Bytes bytes;
    const auto search = [&](ChangeFile& file, RecordIndex& index) -> IoResult<void> {
        IoResult<fsm::Bytes> found = index.written_bytes(file, record.name, record.ended_index);
        RAFT_RETURN_IF_FAILED(found);
        reader.file.add_read_cost(file.read_cost());
        bytes = std::move(*found);
        return {};
    };
    if (const IoResult<void> read = reader.archive.read(span, search); !read) {
        return reader.archive.span_after(span.after.place) ? read.error() : lost_source_error();
    }
    return bytes;
}

// A large entry can have records in several files.
IoResult<fsm::Bytes> read_ended_bytes(const EventReader& reader, const Record& record) {
    fsm::Cursor place{record.ended_index};
    IoResult<fsm::Bytes> bytes = fsm::Bytes();
    if (reader.file.after().place < place) {
        bytes = reader.index.written_bytes(reader.file, record.name, record.ended_index);
        place = reader.file.after().place;
    }
    while (bytes && !*bytes) {
        if (place.index < record.ended_index) {
            return damage_error();
        }
        const std::optional<FileSpan> span = reader.archive.span_before(place);
        if (!span) {
            return lost_source_error();
        }
        bytes = ended_bytes_in(reader, *span, record);
        place = span->after.place;
    }
    return bytes && bytes->size() != record.omitted_bytes ? damage_error() : bytes;
}

}  // namespace

IoResult<fsm::Event> EventReader::read(const Record& record, bool needs_ended_bytes) const {
    IoResult<fsm::Bytes> ended_bytes = fsm::Bytes();
    if (record.omits_ended_bytes()) {
        ended_bytes = needs_ended_bytes ? read_ended_bytes(*this, record) : fsm::Bytes("");
        RAFT_RETURN_IF_FAILED(ended_bytes);
    }
    std::optional<fsm::Event> event =
        record.is_event() ? event_of(record, std::move(*ended_bytes)) : std::nullopt;
    return event ? IoResult<fsm::Event>(std::move(*event)) : damage_error();
}

}  // namespace cairn::history
