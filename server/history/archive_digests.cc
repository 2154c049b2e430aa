// Archive: keeps a digest (change_file.h) for each 64 files in a row. A digest only saves time, so
// its loss shortens nothing. It is deleted with any of its files, because it has their names.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include <spdlog/spdlog.h>

#include "fsm/work_limit.h"
#include "server/history/archive.h"
#include "server/history/archive_files.h"

namespace cairn::history {
namespace {

constexpr fsm::WorkLimit files_per_digest(sections_max, 2);

// The first one that ends after `place`.
auto first_ending_after(const std::deque<FileSpan>& spans, const fsm::Cursor& place) {
    return std::ranges::partition_point(
        spans, [&](const FileSpan& each) { return each.last.place <= place; });
}

bool has_same_files(const ChangeFile& digest, const std::deque<FileSpan>& sealed) {
    auto span = first_ending_after(sealed, digest.after().place);
    for (int number = 0; number < digest.section_count(); ++number, ++span) {
        if (span == sealed.end() || span->after.place != digest.before_section(number).place ||
            span->last.place != digest.before_section(number + 1).place) {
            return false;
        }
    }
    return digest.section_count() > 0;
}

}  // namespace

// Call this in the order of the names, after the other files have been adopted.
void Archive::adopt_digest(const std::string& name) {
    ++progress_;
    const std::string path = options_.file.directory + "/" + name;
    const IoResult<std::unique_ptr<ChangeFile>> file = ChangeFile::open(*options_.file.files, path);
    if (!file) {
        spdlog::warn("can't read {}: {}; it will be written again", path, file.error().message());
    }
    if (!file || (*file)->footer().disk_id() != options_.file.disk_id ||
        name != sealed_name((*file)->after().place, digest_ending) ||
        !has_same_files(**file, sealed_) || digest_after((*file)->after().place)) {
        remove_file(*options_.file.files, path);
        return;
    }
    digests_.push_back(span_of(**file, (*file)->file_bytes()));
    digests_.back().is_digest = true;
    sealed_bytes_ += digests_.back().bytes;
}

void Archive::remove_digest_of(const Span& span) {
    if (digest_writer_ && digest_writer_->span().after.place < span.last.place &&
        span.after.place < digest_writer_->span().last.place) {
        digest_writer_.reset();
        may_lack_digest_ = true;
    }
    const auto digest = first_ending_after(digests_, span.after.place);
    if (digest != digests_.end() && digest->after.place < span.last.place) {
        remove_file(*options_.file.files, path_of(*digest));
        sealed_bytes_ -= digest->bytes;
        digests_.erase(digest);
        may_lack_digest_ = true;
    }
}

// It prefers the newest files, whose digest will last longest. The oldest get none, or a full
// history would need a new digest for every file that it deletes.
std::unique_ptr<DigestWriter> Archive::begin_digest() const {
    std::vector<Span> run;  // the newest is first
    auto digest = digests_.rbegin();
    const auto oldest_count = static_cast<std::ptrdiff_t>(files_per_digest.get() / 2);
    for (auto span = sealed_.rbegin(); sealed_.rend() - span > oldest_count; ++span) {
        while (digest != digests_.rend() && digest->after.place >= span->last.place) {
            ++digest;
        }
        const bool is_digested =
            digest != digests_.rend() && digest->last.place >= span->last.place;
        if (is_digested || (!run.empty() && run.back().after.place != span->last.place)) {
            run.clear();
        }
        if (!is_digested) {
            run.push_back(*span);
        }
        if (run.size() == files_per_digest.get()) {
            std::ranges::reverse(run);
            return std::make_unique<DigestWriter>(options_.file, run);
        }
    }
    return nullptr;
}

void Archive::work_on_digest() {
    if (!digest_writer_ && std::exchange(may_lack_digest_, false)) {
        digest_writer_ = begin_digest();
    }
    // A read that finds damage deletes the file, and would delete this writer during its step.
    std::unique_ptr<DigestWriter> writer = std::move(digest_writer_);
    if (!writer) {
        return;
    }
    const IoResult<void> stepped = writer->step([this](const Span& span,
                                                       const DigestWriter::Use& use) {
        return read(span, [&use](ChangeFile& file, RecordIndex& /*index*/) { return use(file); });
    });
    if (!stepped) {  // the next sealed file brings another attempt
        if (!std::exchange(has_digest_failed_, true)) {
            spdlog::warn("reads of old changes are slower: can't write an index to {}: {}",
                         options_.file.directory, stepped.error().message());
        }
    } else if (writer->is_done()) {
        digests_.insert(first_ending_after(digests_, writer->span().after.place), writer->span());
        sealed_bytes_ += writer->span().bytes;
        may_lack_digest_ = true;
        has_digest_failed_ = false;
    } else {
        digest_writer_ = std::move(writer);
    }
}

std::optional<Archive::Span> Archive::digest_after(const fsm::Cursor& place) const {
    const auto found = first_ending_after(digests_, place);
    return found != digests_.end() && found->after.place <= place ? std::optional(*found)
                                                                  : std::nullopt;
}

std::optional<Archive::Span> Archive::digest_before(const fsm::Cursor& place) const {
    const std::optional<Span> file = span_before(place);
    return file ? digest_after(file->after.place) : std::nullopt;
}

}  // namespace cairn::history
