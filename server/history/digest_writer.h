// Writes the digest (change_file.h) of some files in a row, by merging their indexes of names.
//
// For the archive's thread. It works in short steps, and no file stays open between them. After an
// error it is useless; its unfinished file is deleted with it.
#pragma once

#include <cstddef>
#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "server/history/file_span.h"
#include "server/history/file_writer.h"

namespace cairn::history {

class DigestWriter {
 public:
    using Use = std::function<IoResult<void>(ChangeFile&)>;
    using Read = std::function<IoResult<void>(const FileSpan&, const Use&)>;

    DigestWriter(const FileOptions& options, std::span<const FileSpan> files);

    // Takes about a millisecond. The last step seals the digest.
    IoResult<void> step(const Read& read);
    bool is_done() const { return is_done_; }
    // Has the places from the start, and the rest when it is done.
    const FileSpan& span() const { return span_; }

 private:
    using Entry = std::pair<std::string, NameSummary>;
    struct Input {
        FileSpan span;
        std::vector<Entry> entries = {};  // the next ones; the first is last
        std::string next_name = {};       // where the entries after those begin
    };

    // Lets the input's next entry compete, if it has one.
    IoResult<void> enqueue(std::size_t input, const Read& read);
    IoResult<void> merge_next(const Read& read);
    IoResult<void> write_page();
    auto later_input() const;

    FileSpan span_;
    FileWriter output_;
    std::vector<Input> inputs_;
    std::size_t opened_count_ = 0;
    std::vector<std::size_t> heap_;  // of inputs, by their next names and then by age
    std::vector<Entry> page_;
    std::size_t page_name_bytes_ = 0;
    bool is_done_ = false;
};

}  // namespace cairn::history
