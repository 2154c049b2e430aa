// HistoryClient: the continuous backup, as server/backup/follower.cc keeps it,
// and restores from it with the code of `cairn restore`.
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>

#include "fsm/name_range.h"
#include "server/backup/point_in_time.h"
#include "server/tools/restore.h"
#include "tests/sim/history_client.h"

namespace cairn::sim {

HistoryClient::~HistoryClient() {
    if (std::error_code ignored; backup_) {
        std::filesystem::remove_all(backup_->path(), ignored);
    }
}

void HistoryClient::back_up() {
    if (world_.swarm.history_ns == 0) {
        return;
    }
    if (bases_left_ > 0 && (needs_base_ || random_.chance(300))) {
        fetch_base();
    }
    if (!backup_) {
        return;
    }
    ask<server::ReadHistory>(any_node(), {.after = backup_->ranges().back().end},
                             [this](const auto& read) { add_changes(read); });
}

void HistoryClient::fetch_base() {
    const raft::NodeId node = any_node();
    ask<server::CreateBackup>(node, {}, [this, node](const auto& created) {
        if (created.failure == server::Failure::none && bases_left_ > 0) {
            --bases_left_;
            download(node, {created.answer}, std::make_shared<std::string>());
        }
    });
}

void HistoryClient::download(raft::NodeId node, const server::ReadPiece& piece,
                             const std::shared_ptr<std::string>& bytes) {
    ask<server::ReadPiece>(node, piece, [=, this](const server::Asked<server::ReadPiece>& read) {
        if (read.failure != server::Failure::none) {
            return;
        }
        *bytes += read.answer;
        if (piece.number + 1 < piece.download->piece_count) {
            download(node, {piece.download, piece.number + 1}, bytes);
        } else {
            add_base(*bytes);
        }
    });
}

void HistoryClient::add_base(const std::string& bytes) {
    raft::test::MemoryFileSystem files;
    files.set_content("/backup/download", bytes);
    std::string error;
    const std::optional<server::LoadedSnapshot> base =
        server::read_backup(files, "/backup/download", error);
    if (!base) {
        throw Violation("a node sent a backup that can't be read: " + error);
    }
    const server::BackupFile file = server::BackupFile::of(*base);
    if (file.founding_id == 0 || file.time_ns <= 0) {
        return;  // the cluster is still starting
    }
    if (!backup_) {
        std::string path = std::filesystem::temp_directory_path() / "cairn-sim-XXXXXX";
        require(::mkdtemp(path.data()) != nullptr, "can't create ", path);
        backup_ = std::make_unique<server::BackupDirectory>(raft::posix_file_system(), path);
    }
    needs_base_ = false;
    save(file, bytes);
}

void HistoryClient::add_changes(const server::Asked<server::ReadHistory>& read) {
    if (read.failure != server::Failure::none) {
        // Often another node still has them.
        needs_base_ =
            needs_base_ || (read.failure == server::Failure::too_old && random_.chance(3000));
        return;
    }
    server::v1::HistoryPart part;
    require(part.ParseFromString(read.answer.message) && server::is_valid_part(part) &&
                server::BackupFile::of(part).after == read.query.after,
            "a node sent invalid changes after ", read.query.after.format());
    const server::BackupFile file = server::BackupFile::of(part);
    if (file.founding_id != 0 && file.last > file.after) {
        save(file, server::encode_changes(part));
        if (random_.chance(2500)) {
            restore();
        }
    }
}

void HistoryClient::save(const server::BackupFile& file, const std::string& bytes) {
    std::ofstream out(backup_->path_of(file), std::ios::binary);
    require((out << bytes).flush().good(), "can't write ", backup_->path_of(file));
    const std::string error = backup_->list();
    require(error.empty(), error);
}

void HistoryClient::restore() {
    const server::BackupRange range = random_.pick(backup_->ranges());
    const raft::Index moment =
        range.first_index + random_.below(range.last_index() - range.first_index + 1);
    const server::ReadBackup read = server::read_moment(*backup_, server::Moment{moment});
    if (!read.backup || !backup_->damage().empty()) {
        throw Violation("a restore to " + std::to_string(moment) + " found damage. " + read.error);
    }
    const fsm::StateMachine& state = read.backup->state;
    std::vector<fsm::ListItem> items;
    for (const fsm::Stored& stored : state.values()) {
        items.push_back({std::string(stored.name()), stored.value()});
    }
    check_values(items, "", moment, "a restore");
    for (const fsm::ListItem& item : items) {
        // The history lacks the renewals of etcd's leases.
        require(fsm::is_reserved(item.name) ||
                    item.value.deadline_ns == reference().value_at(item.name, moment)->deadline_ns,
                "a restore at ", moment, " has another deadline for ", item.name);
    }
    require(state.limits().data_bytes_max == reference().at(moment).data_bytes_max &&
                state.forgotten_index() == reference().forgotten_at(moment),
            "a restore at ", moment, " has another limit or forgotten index");
    raft::Index base = 0;
    for (const server::BackupFile& each : backup_->bases()) {
        base = each.last.index <= moment ? each.last.index : base;
    }
    const bool has_failover = reference().at(base).term != reference().at(moment).term;
    world_.trace.sometimes(has_failover ? "restored across a failover" : "restored");
}

}  // namespace cairn::sim
