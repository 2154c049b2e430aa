#include "raft/disk/data_directory.h"

#include <algorithm>
#include <charconv>
#include <ranges>

#include <spdlog/spdlog.h>
#include <unistd.h>

#include "raft/base/crc32c.h"
#include "raft/disk/wal_format.h"

namespace cairn::raft {
namespace {

constexpr std::string_view identity_name = "identity";
constexpr std::string_view lock_name = "lock";
constexpr std::string_view first_word = "cairn-identity";
constexpr std::string_view format_version = "2";
constexpr std::string_view format_version_with_commit = "3";
constexpr std::string_view format_version_with_groups = "4";
constexpr std::string_view format_version_with_rejoins = "5";
constexpr std::string_view format_version_with_tombstones = "6";
constexpr GroupId first_group = 1;
constexpr std::string_view crc_word = "crc32c ";
constexpr std::size_t crc_digits = 8;
constexpr std::size_t identity_bytes_max = 1U << 20;
constexpr int damaged_max = 3;

std::string crc_line(std::string_view text) {
    return fmt::format("{}{:08x}\n", crc_word, crc32c(text));
}

// Removes and returns what precedes `end`, or everything.
std::string_view take_until(std::string_view& text, char end) {
    const std::size_t at = text.find(end);
    const std::string_view taken = text.substr(0, at);
    text.remove_prefix(at == std::string_view::npos ? text.size() : at + 1);
    return taken;
}

// Removes a word, and returns its number, or 0 if it has none.
std::uint64_t take_number(std::string_view& line) {
    const std::string_view word = take_until(line, ' ');
    std::uint64_t number = 0;
    std::from_chars(word.data(), word.data() + word.size(), number);
    return number;
}

using Addresses = std::vector<std::pair<NodeId, std::string>>;

// "INDEX TERM GROUP", where the first group is left out.
template <class Position>
void parse_position(std::string_view line, std::map<GroupId, Position>& positions) {
    Position position;
    position.index = take_number(line);
    position.term = take_number(line);
    if (position.index != 0) {
        positions.emplace(line.empty() ? first_group : take_number(line), position);
    }
}

template <class Position>
void append_positions(std::string_view word, const std::map<GroupId, Position>& positions,
                      std::string& text) {
    for (const auto& [group, position] : positions) {
        text += fmt::format("{} {} {}", word, position.index, position.term);
        text += group == first_group ? "\n" : fmt::format(" {}\n", group);
    }
}

// Returns the oldest format that can hold the identity, so that a downgrade stays possible.
std::string_view format_of(const Identity& identity) {
    if (!identity.tombstones.empty()) {
        return format_version_with_tombstones;
    }
    if (identity.rejoins != 0) {
        return format_version_with_rejoins;
    }
    if (!identity.lost.empty() ||
        identity.committed.size() > identity.committed.count(first_group)) {
        return format_version_with_groups;
    }
    return identity.committed.empty() ? format_version : format_version_with_commit;
}

// It reports no errors, because decode_identity() encodes the result again and compares the bytes.
void parse_line(std::string_view line, Identity& identity) {
    const std::string_view word = take_until(line, ' ');
    if (word == "cluster_id") {
        identity.cluster_id = take_number(line);
    } else if (word == "node_id") {
        identity.node_id = take_number(line);
    } else if (word == "disk_id") {
        identity.disk_id = take_number(line);
    } else if (word == "replaced_disk_id") {
        identity.replaced_disk_id = take_number(line);
    } else if (word == "rejoins") {
        identity.rejoins = take_number(line);
    } else if (word == "joined") {
        identity.joined = line == "yes";
    } else if (word == "has_log") {
        identity.has_log = line == "yes";
    } else if (word == "committed") {
        parse_position(line, identity.committed);
    } else if (word == "lost") {
        parse_position(line, identity.lost);
    } else if (word == "tombstone") {
        const GroupId group = take_number(line);
        identity.tombstones[group] = take_number(line);
    } else if (word == "founder" || word == "member") {
        const NodeId id = take_number(line);
        (word == "founder" ? identity.founders : identity.members).emplace_back(id, line);
    }
}

// An address goes into a line of text.
bool is_plain(std::string_view address) {
    return !address.empty() &&
           std::ranges::none_of(address, [](char c) { return c <= ' ' || c == '\x7f'; });
}

// Returns the directories that create_directories() will create, outermost first.
std::vector<std::string> missing_directories(FileSystem& files, const std::string& path) {
    std::vector<std::string> missing;
    for (std::size_t end = 0; end != std::string::npos;) {
        end = path.find('/', end + 1);
        std::string directory = path.substr(0, end);
        if (const IoResult<bool> exists = files.exists(directory); exists && !*exists) {
            missing.push_back(std::move(directory));
        }
    }
    return missing;
}

}  // namespace

std::string encode_identity(const Identity& identity) {
    std::string text(first_word);
    text.append(" ").append(format_of(identity)).append("\n");
    text += "cluster_id " + std::to_string(identity.cluster_id) + "\n";
    text += "node_id " + std::to_string(identity.node_id) + "\n";
    text += "disk_id " + std::to_string(identity.disk_id) + "\n";
    text += "replaced_disk_id " + std::to_string(identity.replaced_disk_id) + "\n";
    text += std::string("joined ") + (identity.joined ? "yes" : "no") + "\n";
    text += std::string("has_log ") + (identity.has_log ? "yes" : "no") + "\n";
    if (identity.rejoins != 0) {
        text += "rejoins " + std::to_string(identity.rejoins) + "\n";
    }
    append_positions("committed", identity.committed, text);
    append_positions("lost", identity.lost, text);
    for (const auto& [group, index] : identity.tombstones) {
        text += fmt::format("tombstone {} {}\n", group, index);
    }
    for (const auto& [id, address] : identity.founders) {
        text += "founder " + std::to_string(id) + " " + address + "\n";
    }
    for (const auto& [id, address] : identity.members) {
        text += "member " + std::to_string(id) + " " + address + "\n";
    }
    return text + crc_line(text);
}

std::optional<Identity> decode_identity(std::string_view bytes, std::string& error) {
    const std::size_t crc_bytes = crc_word.size() + crc_digits + 1;
    if (bytes.size() < crc_bytes || bytes.substr(bytes.size() - crc_bytes) !=
                                        crc_line(bytes.substr(0, bytes.size() - crc_bytes))) {
        error = "checksum mismatch; replace this node or restore a backup";
        return std::nullopt;
    }
    std::string_view text = bytes.substr(0, bytes.size() - crc_bytes);
    std::string_view first_line = take_until(text, '\n');
    if (take_until(first_line, ' ') != first_word) {
        error = "not an identity file; replace this node or restore a backup";
        return std::nullopt;
    }
    if (first_line != format_version && first_line != format_version_with_commit &&
        first_line != format_version_with_groups && first_line != format_version_with_rejoins &&
        first_line != format_version_with_tombstones) {
        error = fmt::format("unsupported format version {}; use the version of Cairn that wrote it",
                            first_line);
        return std::nullopt;
    }
    Identity identity;
    while (!text.empty()) {
        parse_line(take_until(text, '\n'), identity);
    }
    // An identity has only one valid encoding.
    if (encode_identity(identity) != bytes) {
        error = "not an identity file; replace this node or restore a backup";
        return std::nullopt;
    }
    return identity;
}

std::string read_identity(FileSystem& files, const std::string& path,
                          std::optional<Identity>& identity) {
    const std::string identity_path = path + "/" + std::string(identity_name);
    const IoResult<bool> exists = files.exists(identity_path);
    if (!exists) {
        return identity_path + ": " + exists.error().message();
    }
    if (!*exists) {
        // The identity file is created before these directories.
        for (const std::string& later : {wal_directory_of(path), snapshot_directory_of(path)}) {
            const IoResult<bool> made = files.exists(later);
            if (!made) {
                return later + ": " + made.error().message();
            }
            if (*made) {
                return identity_path + ": missing, but " + later +
                       " exists; replace this node or restore a backup";
            }
        }
        return {};
    }
    const IoResult<std::string> bytes = read_file_head(files, identity_path, identity_bytes_max);
    if (!bytes) {
        return identity_path + ": " + bytes.error().message();
    }
    std::string error;
    identity = decode_identity(*bytes, error);
    return identity ? "" : identity_path + ": " + error;
}

std::string write_identity(FileSystem& files, const std::string& path, const Identity& identity) {
    if (identity.node_id == 0) {
        return path + ": the node id must not be 0";
    }
    for (const Addresses* addresses : {&identity.founders, &identity.members}) {
        for (const auto& [id, address] : *addresses) {
            if (id == 0 || !is_plain(address)) {
                return path + ": member " + std::to_string(id) + " has an invalid id or address";
            }
        }
    }
    const std::string bytes = encode_identity(identity);
    if (bytes.size() > identity_bytes_max) {
        return path + ": too many members";
    }
    const IoResult<void> written =
        write_file_atomically(files, path, std::string(identity_name), bytes);
    if (!written) {
        return path + "/" + std::string(identity_name) + ": " + written.error().message();
    }
    return {};
}

std::string wal_directory_of(const std::string& path) {
    return path + "/wal";
}

std::string snapshot_directory_of(const std::string& path) {
    return path + "/snapshot";
}

std::string stores_directory_of(const std::string& path) {
    return path + "/stores";
}

DataDirectory::DataDirectory(FileSystem& files, std::string path, std::vector<std::string> made)
    : files_(files), path_(std::move(path)), made_(std::move(made)) {}

DataDirectory::~DataDirectory() {
    if (lock_ && !identity_) {
        take_away();
    }
}

// The caller holds the lock. A process that has opened the lock file and locks it next notices that
// the file was removed or replaced (FileSystem::lock()).
void DataDirectory::take_away() {
    const IoResult<std::vector<std::string>> names = files_.list(path_);
    if (!names || names->size() != 1 || names->front() != lock_name) {
        return;
    }
    ::unlink((path_ + "/" + std::string(lock_name)).c_str());
    for (const std::string& directory : std::views::reverse(made_)) {
        ::rmdir(directory.c_str());  // a directory that isn't empty stays
    }
}

std::unique_ptr<DataDirectory> DataDirectory::open(FileSystem& files, const std::string& path,
                                                   std::string& error) {
    std::unique_ptr<DataDirectory> directory(
        new DataDirectory(files, path, missing_directories(files, path)));
    bool is_in_use = false;
    error = directory->create_and_lock(is_in_use);
    if (error.empty()) {
        error = read_identity(files, path, directory->identity_);
    }
    return error.empty() ? std::move(directory) : nullptr;
}

std::string DataDirectory::create_and_lock(bool& is_in_use) {
    if (const IoResult<void> made = files_.create_directories(path_); !made) {
        return path_ + ": " + made.error().message();
    }
    const std::string lock_path = path_ + "/" + std::string(lock_name);
    IoResult<std::unique_ptr<FileLock>> lock = files_.lock(lock_path);
    is_in_use = lock.error() == boost::system::errc::operation_would_block;
    if (!lock) {
        return is_in_use ? path_ +
                               ": another process is using this data directory; stop it, or use "
                               "another directory"
                         : lock_path + ": " + lock.error().message();
    }
    lock_ = std::move(*lock);
    return {};
}

DirectoryCheck DataDirectory::check_and_repair() {
    DirectoryCheck check;
    const FileLock::State state = lock_->state();
    if (state == FileLock::State::unmounted) {
        return {.error = path_ + ": its file system was unmounted or replaced", .is_lost = true};
    }
    if (state == FileLock::State::deleted) {
        check.damage = path_ + "/" + std::string(lock_name) + ": missing";
        check.error = create_and_lock(check.is_lost);
        if (!check.error.empty()) {
            return check;
        }
    }
    std::optional<Identity> found;
    static_cast<void>(read_identity(files_, path_, found));  // every failure leaves it empty
    if (found && (found->cluster_id != identity_->cluster_id ||
                  found->node_id != identity_->node_id || found->disk_id != identity_->disk_id)) {
        return {.error = path_ + ": another node's data has replaced this node's", .is_lost = true};
    }
    // The other fields are hints, and a failed write may have left a newer one.
    if (!found || found->has_log != identity_->has_log) {
        check.damage = path_ + "/" + std::string(identity_name) + ": missing or corrupt";
        const IoResult<void> made = files_.create_directories(path_);
        check.error = made ? write_identity(files_, path_, *identity_)
                           : path_ + ": " + made.error().message();
    }
    return check;
}

std::string DataDirectory::note_members(std::vector<std::pair<NodeId, std::string>> members) {
    Identity identity = *identity_;
    identity.members = std::move(members);
    return identity == *identity_ ? std::string() : write(identity);
}

std::string DataDirectory::note_logs(const std::map<GroupId, CommittedEntry>& committed,
                                     std::map<GroupId, LogEnd> lost,
                                     std::map<GroupId, Index> tombstones) {
    Identity identity = *identity_;
    std::erase_if(identity.committed,
                  [&](const auto& old) { return !committed.contains(old.first); });
    for (const auto& [group, entry] : committed) {
        if (entry.index != 0) {
            identity.committed[group] = entry;
        }
    }
    identity.lost = std::move(lost);
    identity.tombstones = std::move(tombstones);
    return identity == *identity_ ? std::string() : write(identity);
}

std::string DataDirectory::note_log() {
    Identity identity = *identity_;
    identity.has_log = true;
    return identity == *identity_ ? std::string() : write(identity);
}

IoResult<bool> DataDirectory::is_log_gone() const {
    if (!identity_ || !identity_->has_log) {
        return false;
    }
    const IoResult<bool> exists = files_.exists(wal_directory());
    if (!exists || !*exists) {
        return exists ? IoResult<bool>(true) : exists;
    }
    const IoResult<std::vector<std::string>> names = files_.list(wal_directory());
    RAFT_RETURN_IF_FAILED(names);
    return std::ranges::none_of(
        *names, [](const std::string& name) { return parse_wal_segment_name(name).has_value(); });
}

std::string DataDirectory::write(const Identity& identity) {
    if (lock_->state() != FileLock::State::held) {
        return path_ + ": no longer locked by this node";
    }
    std::string error = write_identity(files_, path_, identity);
    if (error.empty()) {
        identity_ = identity;
    }
    return error;
}

// The identity is written first: it keeps the node from voting, even if old data remains.
std::string DataDirectory::start_afresh(std::uint64_t disk_id) {
    std::string aside;
    for (int number = 1; number <= damaged_max && aside.empty(); ++number) {
        const std::string candidate = path_ + "/damaged-" + std::to_string(number);
        const IoResult<bool> exists = files_.exists(candidate);
        if (!exists) {
            return candidate + ": " + exists.error().message();
        }
        aside = *exists ? std::string() : candidate;
    }
    if (aside.empty()) {
        return fmt::format(
            "{0}: corrupt data was set aside {1} times already; check the disk, then delete "
            "{0}/damaged-1 to damaged-{1}",
            path_, damaged_max);
    }
    Identity identity = *identity_;
    if (identity.replaced_disk_id == 0 || !identity.joined) {
        identity.replaced_disk_id = identity.disk_id;
    }
    identity.disk_id = disk_id;
    identity.joined = true;
    identity.has_log = false;
    identity.committed = {};
    identity.lost = {};
    identity.tombstones = {};
    if (std::string error = write(identity); !error.empty()) {
        return error;
    }
    return move_data_to(aside);
}

std::string DataDirectory::rejoin(const Identity& identity) {
    if (!identity_) {
        return write(identity);
    }
    const std::string aside = path_ + "/before-rejoin";
    if (const IoResult<void> removed = files_.remove_tree(aside);
        !removed && !is_missing(removed.error())) {
        return aside + ": " + removed.error().message();
    }
    if (const IoResult<void> made = files_.create_directories(aside); !made) {
        return aside + ": " + made.error().message();
    }
    // With its identity, the old data stays a data directory that the tools can read.
    std::string error = write_identity(files_, aside, *identity_);
    if (identity.cluster_id == identity_->cluster_id) {
        error = error.empty() ? write(identity) : error;
        return error.empty() ? move_data_to(aside) : error;
    }
    // No node starts with the log of another cluster, so that log goes first. It is empty, and
    // after a crash the old identity must not count it as lost.
    Identity without_log = *identity_;
    without_log.has_log = false;
    error = error.empty() ? write(without_log) : error;
    error = error.empty() ? move_data_to(aside) : error;
    return error.empty() ? write(identity) : error;
}

std::string DataDirectory::move_data_to(const std::string& aside) {
    if (const IoResult<void> made = files_.create_directories(aside); !made) {
        return aside + ": " + made.error().message();
    }
    for (const std::string& name :
         {std::string("stores"), std::string("wal"), std::string("snapshot")}) {
        const std::string from = path_ + "/" + name;
        const IoResult<bool> exists = files_.exists(from);
        if (!exists) {
            return from + ": " + exists.error().message();
        }
        if (!*exists) {
            continue;
        }
        if (const IoResult<void> moved = files_.rename(from, aside + "/" + name); !moved) {
            return from + ": " + moved.error().message();
        }
    }
    // The node would delete these files. They must not stop a repair, for example as a mount.
    if (const IoResult<void> moved = files_.rename(path_ + "/history", aside + "/history");
        !moved && !is_missing(moved.error())) {
        spdlog::warn("can't move {}/history to {}: {}", path_, aside, moved.error().message());
    }
    for (const std::string& directory : {aside, path_}) {
        if (const IoResult<void> synced = files_.sync_directory(directory); !synced) {
            return directory + ": " + synced.error().message();
        }
    }
    return {};
}

}  // namespace cairn::raft
