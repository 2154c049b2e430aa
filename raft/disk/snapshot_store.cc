#include "raft/disk/snapshot_store.h"

#include <algorithm>
#include <array>
#include <utility>

#include <spdlog/fmt/fmt.h>
#include <spdlog/spdlog.h>

#include "raft/base/crc32c.h"
#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"

namespace cairn::raft {
namespace {

namespace errc = boost::system::errc;
using boost::system::error_code;

SnapshotId id_of(const SnapshotFile& file) {
    return id_of(file.meta);
}

}  // namespace

std::unique_ptr<SnapshotStore> SnapshotStore::open(FileSystem& files, const std::string& directory,
                                                   const SnapshotOptions& options,
                                                   SnapshotFailure& failure) {
    RAFT_ASSERT(options.chunk_bytes > 0 && options.chunk_bytes <= snapshot_chunk_bytes_max);
    std::unique_ptr<SnapshotStore> store(new SnapshotStore(files, directory, options));
    return store->load(failure) ? std::move(store) : nullptr;
}

bool SnapshotStore::load(SnapshotFailure& failure) {
    const auto fail = [&](const std::string& name, const error_code& error) {
        failure = {.error = SnapshotError::io, .detail = path_of(name) + ": " + error.message()};
        return false;
    };
    if (const IoResult<void> made = files_.create_directories(path_); !made) {
        return fail("", made.error());
    }
    const IoResult<std::vector<std::string>> names = files_.list(path_);
    if (!names) {
        return fail("", names.error());
    }
    for (const std::string& name : *names) {
        if (is_snapshot_temporary_name(name)) {
            // A copy-on-write file system may be too full to delete a file.
            const IoResult<void> removed = files_.remove(path_of(name));
            if (is_disk_full(removed.error())) {
                left_over_.push_back(name);
            } else if (!removed) {
                return fail(name, removed.error());
            }
        } else if (const std::optional<SnapshotId> id = parse_snapshot_name(name)) {
            if (!inspect(*id, failure)) {
                return false;
            }
        }
    }
    // A crash may have prevented or undone this.
    keep_newest(2);
    return true;
}

// Adds it to one of the lists. Returns false when it is neither valid nor damaged.
bool SnapshotStore::inspect(const SnapshotId& id, SnapshotFailure& failure) {
    const std::string path = path_of(snapshot_name(id));
    const std::unique_ptr<SnapshotReader> reader = SnapshotReader::open(files_, path, failure);
    if (reader == nullptr) {
        if (failure.error != SnapshotError::damaged) {
            return false;
        }
        damaged_.push_back({.id = id, .detail = std::exchange(failure.detail, {})});
        return true;
    }
    const SnapshotMeta& meta = reader->meta();
    if (meta.cluster_id != options_.cluster_id || meta.group != options_.group) {
        failure = {
            .error = SnapshotError::foreign,
            .detail = fmt::format(
                "{}: belongs to cluster {:016x} (group {}), not to cluster {:016x} (group {})",
                path, meta.cluster_id, meta.group, options_.cluster_id, options_.group)};
        return false;
    }
    if (id_of(meta) != id) {
        damaged_.push_back(
            {.id = id, .detail = path + ": the content does not match the file name"});
        return true;
    }
    valid_.push_back({.meta = meta, .content = reader->content()});
    return true;
}

IoResult<void> SnapshotStore::check_committable(const SnapshotMeta& meta) const {
    if (meta.cluster_id != options_.cluster_id || meta.group != options_.group ||
        !validate(meta).empty()) {
        return errc::make_error_code(errc::invalid_argument);
    }
    const SnapshotId newest = valid_.empty() ? SnapshotId{} : id_of(valid_.back());
    if (meta.last_included_index < newest.index) {
        return errc::make_error_code(errc::file_exists);
    }
    // A committed index has one term.
    if (meta.last_included_index == newest.index && meta.last_included_term != newest.term) {
        return errc::make_error_code(errc::invalid_argument);
    }
    return {};
}

// The synced temporary file becomes the snapshot. Clears the name once it is gone.
IoResult<void> SnapshotStore::publish(std::string& temporary_name, SnapshotFile file) {
    // Checked again, because writer and receiver may both have finished one.
    RAFT_RETURN_IF_FAILED(check_committable(file.meta));
    const SnapshotId id = id_of(file);
    const std::string path = path_of(snapshot_name(id));
    RAFT_RETURN_IF_FAILED(files_.rename(path_of(temporary_name), path));
    temporary_name.clear();
    const bool replaces_newest = !valid_.empty() && id_of(valid_.back()) == id;
    const auto damaged = std::ranges::find(damaged_, id, &DamagedSnapshot::id);
    if (options_.sync) {
        if (const IoResult<void> synced = files_.sync_directory(path_); !synced) {
            // It is complete, but may be gone after a crash, so it doesn't count. One that replaced
            // another must stay, for it may be the only one.
            if (replaces_newest) {
                valid_.back() = std::move(file);
            } else if (damaged == damaged_.end()) {
                remove_or_warn(id);
            }
            return synced;
        }
    }
    if (replaces_newest) {
        valid_.pop_back();
    }
    if (damaged != damaged_.end()) {
        damaged_.erase(damaged);
    }
    valid_.push_back(std::move(file));
    keep_newest(2);
    return {};
}

// Deletes older valid snapshots, and damaged ones that are older than the newest valid one.
void SnapshotStore::keep_newest(std::size_t count) {
    while (valid_.size() > count && remove_or_warn(id_of(valid_.front()))) {
        valid_.erase(valid_.begin());
    }
    while (!valid_.empty() && !damaged_.empty() && damaged_.front().id < id_of(valid_.back()) &&
           remove_or_warn(damaged_.front().id)) {
        damaged_.erase(damaged_.begin());
    }
    note_sizes();
}

bool SnapshotStore::purge_older() {
    if (!valid_.empty() && receiver_.last_included_index() <= id_of(valid_.back()).index) {
        receiver_.abandon();
    }
    delete_older();
    const IoResult<void> synced = options_.sync ? files_.sync_directory(path_) : IoResult<void>();
    if (!synced) {
        spdlog::warn("can't sync {}: {}", path_, synced.error().message());
    }
    return synced && valid_.size() <= 1;
}

IoResult<void> SnapshotStore::delete_damaged() {
    const std::size_t count = std::erase_if(
        damaged_, [this](const DamagedSnapshot& each) { return remove_or_warn(each.id); });
    return count > 0 && options_.sync ? files_.sync_directory(path_) : IoResult<void>();
}

bool SnapshotStore::remove_or_warn(const SnapshotId& id) {
    const std::string path = path_of(snapshot_name(id));
    const IoResult<void> removed = files_.remove(path);
    const bool is_gone = removed || is_missing(removed.error());
    if (!is_gone) {
        spdlog::warn("can't delete the snapshot {}, which is no longer needed: {}", path,
                     removed.error().message());
    }
    return is_gone;
}

std::unique_ptr<SnapshotReader> SnapshotStore::open_latest(SnapshotFailure& failure) const {
    if (valid_.empty()) {
        failure = {.error = SnapshotError::io, .detail = path_of("") + ": there is no snapshot"};
        return nullptr;
    }
    const std::string path = path_of(snapshot_name(id_of(valid_.back())));
    std::unique_ptr<SnapshotReader> reader = SnapshotReader::open(files_, path, failure);
    if (reader != nullptr && reader->meta() != valid_.back().meta) {
        failure = {.error = SnapshotError::damaged,
                   .detail = path + ": the content does not match the file name"};
        return nullptr;
    }
    return reader;
}

void SnapshotStore::note_sizes() {
    std::uint64_t bytes =
        receiver_.received_bytes() + (writer_.is_writing() ? writer_.content().bytes : 0);
    for (std::size_t i = 0; i + 1 < valid_.size(); ++i) {
        bytes += valid_[i].content.bytes;
    }
    other_bytes_ = bytes;
    latest_bytes_ = valid_.empty() ? 0 : valid_.back().content.bytes;
}

std::string SnapshotStore::check_latest(std::uint64_t bytes_max) {
    if (valid_.empty() ||
        (bytes_max == 0 &&
         files_.exists(path_of(snapshot_name(id_of(valid_.back())))) == IoResult<bool>(true))) {
        return {};
    }
    SnapshotFailure failure;
    const std::unique_ptr<SnapshotReader> reader = open_latest(failure);
    if (reader == nullptr) {
        return failure.detail;
    }
    if (options_.sync) {
        reader->drop_cache();
    }
    if (checked_bytes_ >= reader->content_bytes()) {
        checked_bytes_ = 0;
    }
    std::string content;
    if (const IoResult<void> read = reader->read(checked_bytes_, bytes_max, content); !read) {
        return reader->damage().empty()
                   ? path_of(snapshot_name(id_of(valid_.back()))) + ": " + read.error().message()
                   : reader->damage();
    }
    checked_bytes_ += content.size();
    return {};
}

bool SnapshotStore::is_newest_damaged() const {
    return !damaged_.empty() && (valid_.empty() || id_of(valid_.back()) < damaged_.back().id);
}

void SnapshotStore::mark_damaged(const SnapshotId& id, const std::string& detail) {
    if (std::erase_if(valid_, [&](const SnapshotFile& file) { return id_of(file) == id; }) > 0) {
        damaged_.insert(std::ranges::upper_bound(damaged_, id, {}, &DamagedSnapshot::id),
                        {.id = id, .detail = detail});
        note_sizes();
    }
}

IoResult<void> SnapshotWriter::create(const SnapshotMeta& meta) {
    abandon();
    RAFT_RETURN_IF_FAILED(store_.check_committable(meta));
    return abandon_if_failed(begin(meta));
}

IoResult<void> SnapshotWriter::append(std::string_view bytes) {
    return is_writing() ? abandon_if_failed(write_content(bytes))
                        : errc::make_error_code(errc::operation_not_permitted);
}

IoResult<void> SnapshotWriter::commit(const std::optional<SnapshotContent>& expected) {
    return is_writing() ? abandon_if_failed(finish(expected))
                        : errc::make_error_code(errc::operation_not_permitted);
}

void SnapshotWriter::abandon() {
    file_.reset();
    std::string().swap(buffer_);
    if (temporary_name_.empty()) {
        return;
    }
    const std::string path = store_.path_of(std::exchange(temporary_name_, {}));
    store_.note_sizes();
    if (const IoResult<void> removed = store_.files_.remove(path);
        !removed && !is_missing(removed.error())) {
        spdlog::warn("can't delete the unfinished snapshot {}: {}; the next start deletes it", path,
                     removed.error().message());
    }
}

IoResult<void> SnapshotWriter::abandon_if_failed(IoResult<void> result) {
    if (!result) {
        abandon();
        if (is_disk_full(result.error())) {
            store_.keep_newest(1);
        }
    }
    return result;
}

IoResult<void> SnapshotWriter::begin(const SnapshotMeta& meta) {
    std::erase_if(store_.left_over_, [this](const std::string& name) {
        return !is_disk_full(store_.files_.remove(store_.path_of(name)).error());
    });
    // Somebody may have deleted the directory. Its parent is left to DataDirectory, which knows
    // whether it is still this node's.
    const IoResult<bool> has_parent =
        store_.files_.exists(store_.path_.substr(0, store_.path_.find_last_of('/')));
    if (has_parent && *has_parent) {
        RAFT_RETURN_IF_FAILED(store_.files_.create_directories(store_.path_));
    }
    const std::uint64_t number = ++store_.file_number_;
    const std::string name = snapshot_temporary_name(meta.last_included_index, number);
    IoResult<std::unique_ptr<File>> file =
        store_.files_.open(store_.path_of(name), FileSystem::OpenMode::create_new);
    RAFT_RETURN_IF_FAILED(file);
    file_ = std::move(*file);
    temporary_name_ = name;
    header_ = {.meta = meta,
               .salt = store_.options_.salt + number,
               .chunk_bytes = store_.options_.chunk_bytes};
    footer_ = {};
    seed_ = snapshot_seed(header_);
    offset_ = 0;
    unsynced_bytes_ = 0;
    return write(encode_snapshot_header(header_), {});
}

IoResult<void> SnapshotWriter::write_content(std::string_view bytes) {
    footer_.content.crc = crc32c(bytes, footer_.content.crc);
    footer_.content.bytes += bytes.size();
    while (!bytes.empty()) {
        std::string_view chunk = bytes.substr(0, header_.chunk_bytes - buffer_.size());
        bytes.remove_prefix(chunk.size());
        // A complete chunk needs no copy.
        if (chunk.size() < header_.chunk_bytes) {
            buffer_ += chunk;
            chunk = buffer_;
        }
        if (chunk.size() < header_.chunk_bytes) {
            break;
        }
        RAFT_RETURN_IF_FAILED(write_chunk(chunk));
        buffer_.clear();
    }
    store_.note_sizes();
    return {};
}

IoResult<void> SnapshotWriter::write_chunk(std::string_view bytes) {
    const SnapshotChunkHeader header{.bytes = static_cast<std::uint32_t>(bytes.size()),
                                     .crc = snapshot_chunk_crc(bytes, footer_.chunk_count, seed_)};
    ++footer_.chunk_count;
    footer_.chunk_crcs_crc = crc32c(little_endian(header.crc), footer_.chunk_crcs_crc);
    return write(little_endian(header), bytes);
}

// At the file's end.
IoResult<void> SnapshotWriter::write(std::string_view first, std::string_view second) {
    if (!file_) {
        auto file =
            store_.files_.open(store_.path_of(temporary_name_), FileSystem::OpenMode::read_write);
        RAFT_RETURN_IF_FAILED(file);
        file_ = std::move(*file);
    }
    const std::array<std::string_view, 2> parts{first, second};
    RAFT_RETURN_IF_FAILED(file_->write_at(offset_, parts));
    offset_ += first.size() + second.size();
    unsynced_bytes_ += first.size() + second.size();
    if (store_.options_.sync && unsynced_bytes_ >= store_.options_.sync_interval_bytes) {
        RAFT_RETURN_IF_FAILED(file_->sync());
        unsynced_bytes_ = 0;
    }
    return {};
}

IoResult<void> SnapshotWriter::finish(const std::optional<SnapshotContent>& expected) {
    if (!buffer_.empty()) {
        RAFT_RETURN_IF_FAILED(write_chunk(buffer_));
        buffer_.clear();
    }
    RAFT_RETURN_IF_FAILED(write(encode_snapshot_footer(footer_, seed_), {}));
    if (store_.options_.sync) {
        RAFT_RETURN_IF_FAILED(file_->sync());
    }
    if (expected) {
        RAFT_RETURN_IF_FAILED(read_back(*expected));
    }
    RAFT_RETURN_IF_FAILED(
        store_.publish(temporary_name_, {.meta = header_.meta, .content = footer_.content}));
    file_.reset();
    buffer_.shrink_to_fit();
    return {};
}

IoResult<void> SnapshotWriter::read_back(const SnapshotContent& expected) {
    if (footer_.content != expected) {
        return errc::make_error_code(errc::bad_message);
    }
    SnapshotFailure failure;
    const std::unique_ptr<SnapshotReader> reader =
        SnapshotReader::open(store_.files_, store_.path_of(temporary_name_), failure);
    IoResult<void> verified = errc::make_error_code(
        failure.error == SnapshotError::io ? errc::io_error : errc::bad_message);
    if (reader != nullptr) {
        verified = reader->verify();
        failure.detail = reader->damage();
    }
    if (!verified) {
        spdlog::error("can't verify the snapshot received from the leader: {}; requesting it again",
                      failure.detail.empty() ? verified.error().message() : failure.detail);
    }
    return verified;
}

IoResult<std::uint64_t> SnapshotReceiver::begin(const SnapshotMeta& meta,
                                                const SnapshotContent& content) {
    if (!is_receiving() || meta != meta_ || content != announced_) {
        RAFT_RETURN_IF_FAILED(writer_.create(meta));
        writer_.close();
        meta_ = meta;
        announced_ = content;
    }
    return writer_.content().bytes;
}

IoResult<std::uint64_t> SnapshotReceiver::accept(std::uint64_t offset, std::string_view bytes) {
    if (!is_receiving()) {
        return errc::make_error_code(errc::operation_not_permitted);
    }
    const std::uint64_t wanted = writer_.content().bytes;
    if (offset != wanted) {
        return wanted;
    }
    if (bytes.size() > announced_.bytes - wanted) {
        writer_.abandon();
        return errc::make_error_code(errc::invalid_argument);
    }
    RAFT_RETURN_IF_FAILED(writer_.append(bytes));
    writer_.close();
    return writer_.content().bytes;
}

IoResult<void> SnapshotReceiver::finish() {
    if (is_receiving() && !is_complete()) {
        return errc::make_error_code(errc::invalid_argument);
    }
    return writer_.commit(announced_);
}

}  // namespace cairn::raft
