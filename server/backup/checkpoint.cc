#include "server/backup/checkpoint.h"

#include <ranges>
#include <sstream>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "raft/base/crc32c.h"
#include "server/backup/backup_directory.h"

namespace cairn::server {
namespace {

constexpr int checksum_record = 1;
constexpr int behind_record = 2;
constexpr int unlisted_record = 3;
constexpr int transition_record = 4;
constexpr int failed_stop_record = 5;
constexpr int running_record = 6;

std::string encode_marks(const Checkpoint& marks) {
    std::string lines;
    for (const auto& [name, mark] : marks) {
        lines += fmt::format("{} {} {} {}\n", name, mark.generation, mark.index, mark.time_ns);
    }
    return lines;
}

std::string with_checksum_record(const std::string& records) {
    return fmt::format(" {} {} {} 0{}", fsm::default_store_name, checksum_record,
                       raft::crc32c(records), records);
}

std::optional<Checkpoint> decode_marks(std::istream& lines) {
    constexpr std::streamsize word_bytes_max = 64;
    const auto read_name = [&lines](std::string& word) -> std::istream& {
        lines.width(word_bytes_max);
        return lines >> word;
    };
    std::string name;
    StoreMark mark;
    Checkpoint marks;
    while (marks.size() <= 2 * fsm::stores_max &&
           read_name(name) >> mark.generation >> mark.index >> mark.time_ns &&
           fsm::is_store_name(name)) {
        marks[name] = mark;
    }
    return lines.eof() && marks.contains(std::string(fsm::default_store_name))
               ? std::optional(std::move(marks))
               : std::nullopt;
}

// Returns false if the records are damaged. It skips those that a later release has added.
bool decode_records(const std::string& text, CheckpointFile& checkpoint) {
    std::istringstream words(text);
    std::string name;
    int kind = 0;
    std::uint64_t first = 0;
    std::int64_t second = 0;
    std::string rest;
    words >> name >> kind >> first >> second;
    std::getline(words, rest);
    if (text != with_checksum_record(rest)) {
        return false;
    }
    for (StoreMark& mark : checkpoint.marks | std::views::values) {
        mark.completeness = Completeness::complete;
    }
    for (std::istringstream records(rest); records >> name >> kind >> first >> second;) {
        const auto mark = checkpoint.marks.find(name);
        if (mark == checkpoint.marks.end()) {
            return false;
        }
        if (kind == behind_record) {
            mark->second.completeness = Completeness::behind;
            mark->second.listed_index = first;
        } else if (kind == unlisted_record) {
            mark->second.completeness = Completeness::unlisted;
        } else if (kind == transition_record && checkpoint.transitions.size() < transitions_max) {
            checkpoint.transitions.push_back({static_cast<std::int64_t>(first), second});
        } else if (kind == failed_stop_record) {
            mark->second.stopped_ns = static_cast<std::int64_t>(first);
        } else if (kind == running_record) {
            checkpoint.is_running = true;
        }
    }
    return true;
}

}  // namespace

std::string encode_checkpoint(const CheckpointFile& checkpoint) {
    std::string records;
    for (const auto& [name, mark] : checkpoint.marks) {
        if (mark.completeness != Completeness::complete) {
            const bool is_behind = mark.completeness == Completeness::behind;
            records += fmt::format(" {} {} {} 0", name, is_behind ? behind_record : unlisted_record,
                                   mark.listed_index);
        }
        if (mark.stopped_ns > 0) {
            records += fmt::format(" {} {} {} 0", name, failed_stop_record, mark.stopped_ns);
        }
    }
    if (checkpoint.is_running) {
        records += fmt::format(" {} {} 0 0", fsm::default_store_name, running_record);
    }
    for (const auto& [first_ns, last_ns] : checkpoint.transitions) {
        records += fmt::format(" {} {} {} {}", fsm::default_store_name, transition_record, first_ns,
                               last_ns);
    }
    const std::string lines = encode_marks(checkpoint.marks);
    return fmt::format("{:08x}{}\n{}", raft::crc32c(lines), with_checksum_record(records), lines);
}

std::optional<CheckpointFile> decode_checkpoint(const std::string& bytes) {
    std::istringstream file(bytes);
    std::string first_line;
    std::getline(file, first_line);
    std::optional<Checkpoint> marks = decode_marks(file);
    if (!marks) {
        return std::nullopt;
    }
    const std::string crc = fmt::format("{:08x}", raft::crc32c(encode_marks(*marks)));
    CheckpointFile checkpoint{*std::move(marks), {}};
    const bool is_intact =
        first_line == crc ||
        (first_line.starts_with(crc) && decode_records(first_line.substr(crc.size()), checkpoint));
    return is_intact ? std::optional(std::move(checkpoint)) : std::nullopt;
}

std::optional<CheckpointFile> read_checkpoint_file(raft::FileSystem& files,
                                                   const std::string& path) {
    std::string bytes;
    return read_whole_file(files, path, bytes) ? decode_checkpoint(bytes) : std::nullopt;
}

std::optional<Checkpoint> read_checkpoint(raft::FileSystem& files, const std::string& path) {
    std::optional<CheckpointFile> file = read_checkpoint_file(files, path);
    return file ? std::optional(std::move(file->marks)) : std::nullopt;
}

}  // namespace cairn::server
