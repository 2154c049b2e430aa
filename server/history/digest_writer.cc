#include "server/history/digest_writer.h"

#include <algorithm>
#include <string_view>

#include "fsm/work_limit.h"
#include "server/history/archive_files.h"

namespace cairn::history {
namespace {

constexpr fsm::WorkLimit digest_names_per_step(4096, 2);
// These two limit a page, and what is read of each file at a time. The pages are larger than those
// of other files, because the footer lists them all.
constexpr fsm::WorkLimit digest_page_names(512, 1);
constexpr std::size_t digest_page_name_bytes = std::size_t{16} << 10;

bool is_full_page(std::size_t names, std::size_t name_bytes) {
    return names >= digest_page_names.get() || name_bytes >= digest_page_name_bytes;
}

}  // namespace

DigestWriter::DigestWriter(const FileOptions& options, std::span<const FileSpan> files)
    : span_{.after = files.front().after, .last = files.back().last, .is_digest = true},
      output_(options, "digest.part", span_.after) {
    for (const FileSpan& file : files) {
        inputs_.push_back({file});
    }
}

auto DigestWriter::later_input() const {
    return [this](std::size_t a, std::size_t b) {
        const int order = inputs_[a].entries.back().first.compare(inputs_[b].entries.back().first);
        return order != 0 ? order > 0 : a > b;
    };
}

IoResult<void> DigestWriter::enqueue(std::size_t input, const Read& read) {
    std::vector<Entry>& entries = inputs_[input].entries;
    if (entries.empty()) {
        std::string& next_name = inputs_[input].next_name;
        std::size_t name_bytes = 0;
        RAFT_RETURN_IF_FAILED(read(inputs_[input].span, [&](ChangeFile& file) {
            return file.visit_names(next_name, [&](std::string_view name, const NameSummary& its) {
                entries.emplace_back(name, its);
                name_bytes += name.size();
                return !is_full_page(entries.size(), name_bytes);
            });
        }));
        if (entries.empty()) {
            return {};
        }
        next_name = entries.back().first + '\0';
        std::ranges::reverse(entries);
    }
    heap_.push_back(input);
    std::ranges::push_heap(heap_, later_input());
    return {};
}

IoResult<void> DigestWriter::merge_next(const Read& read) {
    std::ranges::pop_heap(heap_, later_input());
    const std::size_t input = heap_.back();
    heap_.pop_back();
    auto& [name, summary] = inputs_[input].entries.back();
    if (page_.empty() || page_.back().first != name) {
        if (is_full_page(page_.size(), page_name_bytes_)) {
            RAFT_RETURN_IF_FAILED(write_page());
        }
        page_name_bytes_ += name.size();
        page_.emplace_back(std::move(name), NameSummary{.ended_index = summary.ended_index});
    }
    page_.back().second.sections |= SectionMask{1} << input;
    page_.back().second.created += summary.created;
    inputs_[input].entries.pop_back();
    return enqueue(input, read);
}

IoResult<void> DigestWriter::write_page() {
    std::vector<IndexEntry> entries;
    entries.reserve(page_.size());
    for (const auto& [name, summary] : page_) {
        entries.push_back({name, &summary});
    }
    RAFT_RETURN_IF_FAILED(entries.empty() ? IoResult<void>() : output_.add_page(entries));
    page_.clear();
    page_name_bytes_ = 0;
    return {};
}

IoResult<void> DigestWriter::step(const Read& read) {
    for (std::size_t names = 0; names < digest_names_per_step.get();) {
        if (opened_count_ < inputs_.size()) {
            RAFT_RETURN_IF_FAILED(read(inputs_[opened_count_].span, [this](ChangeFile& file) {
                output_.add_digested(file);
                return IoResult<void>();
            }));
            RAFT_RETURN_IF_FAILED(enqueue(opened_count_, read));
            names += 1 + inputs_[opened_count_++].entries.size();
        } else if (!heap_.empty()) {
            RAFT_RETURN_IF_FAILED(merge_next(read));
            ++names;
        } else {
            RAFT_RETURN_IF_FAILED(write_page());
            RAFT_RETURN_IF_FAILED(output_.seal(sealed_name(span_.after.place, digest_ending)));
            span_ = span_of(output_, output_.bytes());
            span_.is_digest = is_done_ = true;
            break;
        }
    }
    output_.close();
    return {};
}

}  // namespace cairn::history
