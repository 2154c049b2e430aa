// Archive: hides the changes that are too old, and deletes the files that are too old or too many.
#include <algorithm>
#include <cstdlib>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/history/archive.h"
#include "server/history/archive_files.h"

namespace cairn::history {
namespace {

constexpr std::size_t sealed_files_max = 50'000;

}  // namespace

std::int64_t ArchiveOptions::lasting_ns() const {
    // An idle store learns only now and then that changes are about to expire.
    constexpr std::int64_t retry_ns = 60'000'000'000;
    return readable_ns - std::max(readable_ns / 24, std::min(readable_ns / 2, retry_ns));
}

void Archive::expire(std::int64_t utc_ns) {
    if (options_.readable_ns != 0) {
        advance(expired_, options_.readable_ns, utc_ns);
        advance(expiring_, options_.lasting_ns(), utc_ns);
    }
}

void Archive::advance(AgeBoundary& boundary, std::int64_t age_ns_max, std::int64_t utc_ns) {
    const auto is_young = [&](const fsm::TimedCursor& place) {
        return timeline_.elapsed_ns(place, {end().place, utc_ns}) <= age_ns_max;
    };
    // All records of an entry have the same time.
    const auto pass = [&](const fsm::TimedCursor& place) {
        if (fsm::Cursor{place.place.index} > boundary.last.place) {
            boundary.last = {{place.place.index}, place.time_ns};
        }
    };
    if (boundary.next && is_young(*boundary.next)) {
        return;
    }
    boundary.next.reset();
    const auto first_young = std::ranges::find_if(sealed_, is_young, &Span::last);
    if (first_young != sealed_.begin()) {
        pass(std::prev(first_young)->last);
    }
    const std::optional<Span> span =
        first_young != sealed_.end() ? *first_young : span_after(newest_->after().place);
    if (!span || is_young(span->after)) {
        return;
    }
    const auto search = [&](ChangeFile& file, RecordIndex& /*index*/) -> IoResult<void> {
        int number = 0;
        while (number + 1 < file.section_count() && !is_young(file.before_section(number + 1))) {
            pass(file.before_section(++number));
        }
        const IoResult<std::vector<Record>> records =
            number < file.section_count() ? file.read_section(number) : std::vector<Record>();
        RAFT_RETURN_IF_FAILED(records);
        for (const Record& record : *records) {
            if (is_young({record.end, record.time_ns})) {
                boundary.next = {record.end, record.time_ns};
                break;
            }
            pass({record.end, record.time_ns});
        }
        return {};
    };
    // read() logs an error, and the next call tries again. Readers of this file fail as well.
    static_cast<void>(read(*span, search));
}

void Archive::retain(const Retention& retention) {
    utc_ns_ = retention.utc_ns;
    allowance_ = retention.allowance;
    erase_until({retention.erased_index});
    if (newest_->section_count() > 0 &&
        (newest_->index_bytes() > allowance_.index_bytes ||
         std::abs(utc_ns_ - newest_->footer().sections(0).earliest_ns()) > file_span_ns())) {
        note_write(seal(newest_));
    }
    if (filler_ && filler_->index_bytes() > allowance_.index_bytes) {
        note_write(seal(filler_));
    }
    if (sealed_bytes_ + options_.file.file_bytes > options_.bytes_max ||
        bytes() > allowance_.disk_bytes) {
        save_newest();
    }
    std::size_t expired_files = count_older_files(options_.keep_ns);
    for (std::uint64_t old = old_bytes(); !sealed_.empty();) {
        const bool is_too_much = sealed_bytes_ + options_.file.file_bytes > options_.bytes_max ||
                                 sealed_.size() > sealed_files_max || old > allowance_.old_bytes;
        if (!is_too_much && expired_files == 0) {
            break;
        }
        if (is_too_much) {
            gave_way_until_ = floor_ = std::max(floor_, sealed_.front().last.place);
        }
        old -= std::min(old, sealed_.front().bytes);
        expired_files -= expired_files == 0 ? 0 : 1;
        remove_unreadable_before(sealed_.front().after.place);
        remove(sealed_.front());
    }
    give_way();
    const fsm::TimedCursor first = oldest();
    set_short((is_short_ || first.place <= gave_way_until_) &&
              first.place > fsm::Cursor{retention.erased_index} &&
              age_ns(oldest_complete()) < options_.recent_ns() / 2);
    may_digest_ = retention.may_digest;
    if (may_digest_) {
        work_on_digest();
    }
}

void Archive::save_newest() {
    const std::uint64_t limit_bytes = std::min(options_.bytes_max, allowance_.disk_bytes);
    if (limit_bytes < small_file_bytes || sealed_.empty()) {
        return;
    }
    // Returns where the newest files that fit begin, and their bytes.
    const auto newest_within = [&](std::uint64_t bytes_max, bool restores,
                                   const fsm::Cursor& first) {
        std::pair<fsm::Cursor, std::uint64_t> kept{newest_->after().place, 0};
        std::uint64_t used = newest_->bytes() + (restores ? newest_->footer().omitted_bytes() : 0);
        for (auto span = sealed_.rbegin(); span != sealed_.rend() && span->after.place >= first;
             ++span) {
            used += span->bytes + (restores ? span->omitted_bytes : 0);
            if (used > bytes_max) {
                break;
            }
            kept = {span->after.place, kept.second + span->bytes};
        }
        return kept;
    };
    const fsm::Cursor plain_start = newest_within(limit_bytes, false, {0}).first;
    const fsm::Cursor readable_start = complete_from({plain_start}).place;
    const fsm::Cursor complete = oldest_complete().place;
    const fsm::Cursor start = newest_within(limit_bytes / 8 * 7, true, complete).first;
    if (complete <= start && start < readable_start && start > sealed_.front().after.place &&
        newest_within(limit_bytes, false, readable_start).second < limit_bytes / 4) {
        erase_files_until(start);
        gave_way_until_ = oldest().place;
        floor_ = limit_bytes < allowance_.disk_bytes ? std::max(floor_, start) : floor_;
    }
}

std::uint64_t Archive::old_bytes() const {
    std::uint64_t bytes = 0;
    for (std::size_t count = count_older_files(ArchiveOptions::old_ns); count > 0; --count) {
        bytes += sealed_[count - 1].bytes;
    }
    return bytes;
}

void Archive::give_way() {
    const std::uint64_t limit = allowance_.disk_bytes;
    if (bytes() <= limit) {
        return;
    }
    filler_.reset();
    digest_writer_.reset();
    if (newest_->bytes() > limit && limit < small_file_bytes) {
        begin_newest(end());
    } else if (newest_->bytes() > limit) {
        note_write(seal(newest_));
    }
    while (bytes() > limit && !sealed_.empty()) {
        // A file that was written under a higher limit can be most of the history.
        if (limit >= small_file_bytes && bytes() - sealed_.front().bytes < limit / 2) {
            cut_oldest(bytes() - limit / 8 * 7);
        } else {
            remove(sealed_.front());
        }
    }
    gave_way_until_ = oldest().place;
}

void Archive::cut_oldest(std::uint64_t bytes) {
    const Span span = sealed_.front();
    // A file that can't be read is deleted whole.
    if (const auto file = ChangeFile::open(*options_.file.files, path_of(span))) {
        const server::v1::HistoryFooter& footer = (*file)->footer();
        for (const auto& section : footer.sections()) {
            // The index shrinks in proportion to the records.
            if (section.offset() > bytes * footer.records_bytes() / span.bytes) {
                const fsm::Cursor after = decode_place(section.after()).place;
                return cut(span, after, span.last, {after, span.after.place.index});
            }
        }
    }
    remove(span);
}

void Archive::set_short(bool is_short) {
    if (std::exchange(is_short_, is_short) == is_short) {
        return;
    }
    raft::FileSystem& files = *options_.file.files;
    const std::string path = options_.file.directory + "/" + std::string(short_marker_name);
    if (!is_short) {
        remove_file(files, path);
    } else if (const auto made = files.open(path, raft::FileSystem::OpenMode::create_new); !made) {
        spdlog::warn("can't create {}: {}", path, made.error().message());
    }
}

}  // namespace cairn::history
