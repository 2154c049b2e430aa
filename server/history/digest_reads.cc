#include "server/history/digest_reads.h"

#include <algorithm>
#include <string_view>

#include "fsm/work_limit.h"

namespace cairn::history {
namespace {

// A search that would visit more names gives up, and the reader visits the files.
constexpr fsm::WorkLimit digest_search_names_max(4096, 2);

IoResult<SectionMask> files_with(ChangeFile& digest, std::span<const fsm::NameRange> ranges) {
    SectionMask found = 0;
    for (const fsm::NameRange& names : ranges) {
        const IoResult<SectionMask> files =
            digest.sections_with(names, digest_search_names_max.get());
        RAFT_RETURN_IF_FAILED(files);
        found |= *files;
    }
    return found;
}

// Skips all files if they end no value that the reader lacks. Then only their count matters.
IoResult<void> skip_whole_digest(ChangeFile& digest, fsm::EndedValues& ended) {
    bool needs_files = false;
    std::size_t names_left = digest_search_names_max.get();
    RAFT_RETURN_IF_FAILED(digest.visit_names(
        ended.first_name(), [&](std::string_view name, const NameSummary& summary) {
            if (ended.is_after_window(name)) {
                return false;
            }
            needs_files = names_left-- == 0 || ended.wants(name, summary.ended_index);
            return !needs_files;
        }));
    if (needs_files) {
        return {};
    }
    if (ended.is_counting()) {
        const IoResult<std::int64_t> created = digest.created_in(ended.names());
        RAFT_RETURN_IF_FAILED(created);
        ended.created += *created;
    }
    ended.followed = digest.last().place;
    return {};
}

}  // namespace

IoResult<void> skip_files(ChangeFile& digest, const fsm::ChangeFilter& filter, fsm::Cursor& place) {
    const IoResult<SectionMask> files = files_with(digest, filter.ranges);
    RAFT_RETURN_IF_FAILED(files);
    int number = digest.section_at(place);
    while (number < digest.section_count() && !has_section(*files, number)) {
        ++number;
    }
    place = std::max(place, digest.before_section(number).place);
    return {};
}

IoResult<void> skip_files(ChangeFile& digest, fsm::EndedValues& ended) {
    if (!ended.names().is_one() && ended.followed == digest.after().place) {
        RAFT_RETURN_IF_FAILED(skip_whole_digest(digest, ended));
    }
    return ended.followed < digest.last().place ? skip_files(digest, ended.filter(), ended.followed)
                                                : IoResult<void>();
}

IoResult<void> skip_files(ChangeFile& digest, SectionMask allowed, fsm::ChangeScan& scan) {
    const IoResult<SectionMask> files = files_with(digest, fsm::ranges_of(scan.ranges));
    RAFT_RETURN_IF_FAILED(files);
    int count = digest.section_count();  // of the files that remain
    while (count > 0 && (digest.before_section(count - 1).place >= scan.place ||
                         !has_section(allowed & *files, count - 1))) {
        --count;
    }
    scan.place = std::min(scan.place, digest.before_section(count).place);
    return {};
}

}  // namespace cairn::history
