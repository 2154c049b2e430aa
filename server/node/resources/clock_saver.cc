#include "server/node/resources/clock_saver.h"

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <utility>

#include <spdlog/spdlog.h>

#include "raft/base/crc32c.h"
#include "raft/core/little_endian.h"
#include "server/base/duration.h"

namespace cairn::server {

namespace {

// A crash of the process loses up to one interval between writes. That interval is a fraction of
// the time until the nearest deadline, so that even four crashes delay an expiry by only 1 %.
constexpr std::int64_t clock_writes_until_deadline = 400;
constexpr std::int64_t clock_writes_per_history = 24;
constexpr std::int64_t clock_interval_ns_min = 250 * ns_per_ms;
// Each write costs about 8 KB with the file system's journal, and an idle node may write 1 MB a
// day.
constexpr std::int64_t clock_interval_ns_max = 1800 * ns_per_s;
// A power failure loses up to this much more.
constexpr std::int64_t clock_sync_interval_ns = 2 * ns_per_s;

}  // namespace

ClockSaver::ClockSaver(const NodeContext& node) : node_(node) {
    if (node.options.disk.directory == nullptr) {
        return;
    }
    files_ = &node.options.disk.directory->files();
    directory_ = node.options.disk.directory->path();
    crc_seed_ = raft::crc32c(raft::little_endian(node.options.records.disk_id));
    if (const raft::IoResult<void> done = read(); !done && !raft::is_missing(done.error())) {
        spdlog::warn("can't read {}/clock: {}; TTLs may end late", directory_,
                     done.error().message());
        // The uptime starts again, so new records must not meet the old ones.
        files_ = files_->remove(directory_ + "/clock") ? files_ : nullptr;
    }
    has_old_records_ = !records_.empty();
    resume_clocks();
    update_all(node.clock.steady_ns());
}

std::uint32_t ClockSaver::crc_of(const Record& record) const {
    return raft::crc32c(raft::little_endian(record).substr(sizeof record.crc), crc_seed_);
}

raft::IoResult<void> ClockSaver::read() {
    constexpr std::size_t file_bytes_max = std::size_t{1} << 20;
    const auto file = files_->open(directory_ + "/clock", raft::FileSystem::OpenMode::read);
    RAFT_RETURN_IF_FAILED(file);
    std::string bytes;
    RAFT_RETURN_IF_FAILED((*file)->read_at(0, file_bytes_max, bytes));
    for (raft::ByteReader reader(bytes); !reader.rest().empty();) {
        const auto record = reader.number<Record>();
        records_.push_back(record.crc == crc_of(record) ? record : Record());
    }
    return {};
}

void ClockSaver::resume_clocks() {
    const Record last = records_.empty() ? Record() : records_.front();
    const std::int64_t steady_ns = node_.clock.steady_ns();
    raft::Downtime down;
    if (last.boot_id != 0 && last.boot_id == node_.clock.boot_id() && steady_ns >= last.steady_ns) {
        down.ns_max = steady_ns - last.steady_ns;
        // The process ended before its next write, which can be a little late.
        if (last.heard_ns != 0) {
            down.ns_min = std::max<std::int64_t>(*down.ns_max - last.heard_ns - ns_per_s / 2, 0);
        }
    } else if (const std::int64_t utc_ns = node_.clock.utc_ns(); utc_ns >= last.now_ns) {
        down.ns_max = utc_ns - last.now_ns;  // a wrong wall clock can only make an expiry late
    }
    const std::int64_t uptime_ns =
        records_.empty() ? 0 : std::ranges::max(records_, {}, &Record::uptime_ns).uptime_ns;
    uptime_offset_ns_ = uptime_ns - steady_ns;
    for (const Record& each : records_) {
        if (Replica* const replica = node_.stores.replica_of(each.store)) {
            raft::ClockReading saved{each.term, each.heard_ns,
                                     each.now_ns + uptime_ns - each.uptime_ns};
            // An only member has stamped its entries itself. Earlier releases didn't always save
            // again after the last one.
            if (const raft::Core& core = replica->core();
                core.configuration().members() == std::vector{core.id()}) {
                saved.heard_ns =
                    std::min(saved.now_ns, saved.heard_ns + (last.heard_ns == 0 ? ns_per_s : 0));
            }
            replica->node().resume_clock(saved, down, steady_ns);
        }
    }
}

void ClockSaver::update(const Replica& replica, std::int64_t steady_ns) {
    constexpr std::int64_t jitter_ns = 20 * ns_per_ms;
    const std::vector<HostedStore*>& running = node_.stores.running();
    const auto found = std::ranges::lower_bound(running, replica.id(), {}, &HostedStore::id);
    const auto position = static_cast<std::size_t>(found - running.begin()) + 1;
    const raft::Log& log = replica.core().log();
    const raft::ClockReading now = replica.node().clock().reading(steady_ns);
    const std::int64_t uptime_ns = steady_ns + uptime_offset_ns_;
    Record& saved = records_[position];
    const std::int64_t error_ns =
        std::abs(now.now_ns - saved.now_ns - (uptime_ns - saved.uptime_ns));
    const bool lacks_entry =
        saved.heard_ns < log.last_stamp_ns() && log.last_stamp_ns() <= now.heard_ns;
    const bool is_outdated = saved.term != now.term || lacks_entry || error_ns > ns_per_s;
    // A start can use only a reading with the term of the last entry on disk.
    if (saved.store == 0 ||
        ((is_outdated || error_ns > jitter_ns) && log.matches(log.stable_index(), now.term))) {
        is_outdated_ = is_outdated_ || is_outdated || saved.store == 0;
        saved =
            changes_[position] = {0, replica.id(), uptime_ns, now.term, now.heard_ns, now.now_ns};
    }
    if (const auto old = deadline_of_.extract(replica.id())) {
        deadlines_.erase(old.mapped());
    }
    if (const std::optional<std::int64_t> deadline_ns = replica.earliest_deadline_ns()) {
        const std::int64_t remaining_ns = std::min(*deadline_ns - now.now_ns, INT64_MAX / 2);
        deadline_of_[replica.id()] = deadlines_.insert(steady_ns + remaining_ns);
    }
}

std::int64_t ClockSaver::write_interval_ns(std::int64_t steady_ns) const {
    if (has_old_records_ || (is_outdated_ && !deadlines_.empty())) {
        return clock_interval_ns_min;
    }
    const std::int64_t remaining_ns =
        deadlines_.empty() ? INT64_MAX : *deadlines_.begin() - steady_ns;
    // A crash makes changes younger too, which must not bring back those that are long hidden.
    const std::int64_t readable_ns = node_.options.disk_history.archive.readable_ns;
    const bool do_changes_age = (steady_ns - changed_ns_) / 2 < readable_ns;
    return std::clamp(std::min(remaining_ns / clock_writes_until_deadline,
                               do_changes_age ? readable_ns / clock_writes_per_history : INT64_MAX),
                      clock_interval_ns_min, clock_interval_ns_max);
}

void ClockSaver::update_all(std::int64_t steady_ns) {
    for (std::size_t position = 0; position < records_.size(); ++position) {
        changes_[position] = {};
    }
    records_.assign(node_.stores.running().size() + 1, {});
    deadline_of_.clear();
    deadlines_.clear();
    stores_version_ = node_.stores.version();
    node_.stores.for_each([&](const Replica& replica) { update(replica, steady_ns); });
}

void ClockSaver::tick(std::int64_t steady_ns) {
    if (files_ == nullptr) {
        return;
    }
    if (stores_version_ != node_.stores.version()) {
        update_all(steady_ns);
    }
    if (std::exchange(changed_bytes_, node_.state.used.changed_bytes) != changed_bytes_) {
        changed_ns_ = steady_ns;
    }
    node_.stores.for_each_awake([&](const Replica& replica) { update(replica, steady_ns); });
    interval_ns_ = std::min(interval_ns_, write_interval_ns(steady_ns));
    if (is_writing_ || steady_ns - written_ns_ < interval_ns_) {
        return;
    }
    const bool syncs = has_old_records_ || steady_ns - synced_ns_ >= clock_sync_interval_ns;
    const auto written = std::make_shared<raft::IoResult<void>>();
    update_node(steady_ns);
    is_writing_ = node_.runner.run([this, changes = changes_, records = records_.size(), syncs,
                                    written] { *written = write(changes, records, syncs); },
                                   [this, written] { on_written(*written); });
    if (is_writing_) {
        changes_.clear();
        written_ns_ = steady_ns;
        interval_ns_ = write_interval_ns(steady_ns);
        synced_ns_ = syncs ? steady_ns : synced_ns_;
        is_outdated_ = is_outdated_ && !syncs;
    }
}

void ClockSaver::save_now() {
    const std::int64_t steady_ns = node_.clock.steady_ns();
    update_all(steady_ns);
    update_node(steady_ns);
    if (files_ != nullptr) {
        on_written(write(changes_, records_.size(), true));
    }
}

void ClockSaver::update_node(std::int64_t steady_ns) {
    changes_[0] = {.uptime_ns = steady_ns + uptime_offset_ns_,
                   .heard_ns = write_interval_ns(steady_ns),
                   .now_ns = node_.clock.utc_ns(),
                   .steady_ns = steady_ns,
                   .boot_id = node_.clock.boot_id()};
}

raft::IoResult<void> ClockSaver::write(const Changes& changes, std::size_t records,
                                       bool syncs) const {
    using enum raft::FileSystem::OpenMode;
    auto file = files_->open(directory_ + "/clock", read_write);
    // If the file was deleted, this write fails, and the next one has all records.
    if (!file && raft::is_missing(file.error()) && changes.size() >= records) {
        file = files_->open(directory_ + "/clock", create_new);
        RAFT_RETURN_IF_FAILED(files_->sync_directory(directory_));
    }
    RAFT_RETURN_IF_FAILED(file);
    for (auto [position, record] : changes) {
        record.crc = crc_of(record);
        const std::string_view bytes = raft::little_endian(record);
        RAFT_RETURN_IF_FAILED((*file)->write_at(position * sizeof record, {&bytes, 1}));
    }
    return syncs ? (*file)->sync() : raft::IoResult<void>();
}

void ClockSaver::on_written(const raft::IoResult<void>& written) {
    if (!written && !has_failed_) {
        spdlog::warn("can't write {}/clock: {}; until that works, a restart can make TTLs end late",
                     directory_, written.error().message());
    }
    is_writing_ = false;
    has_failed_ = !written;
    has_old_records_ = has_old_records_ && has_failed_;
    if (has_failed_) {
        update_all(node_.clock.steady_ns());
    }
}

}  // namespace cairn::server
