// The real disk of a continuous backup. For any thread; blocks.
#pragma once

#include "server/backup/dependencies.h"

namespace cairn::client {

class LocalDisk final : public server::BackupDisk {
 public:
    raft::FileSystem& files() override { return raft::posix_file_system(); }
    std::optional<Status> status(const std::string& path) override;
    server::Expected<> publish(const std::string& path, std::string_view bytes) override;
    server::Expected<> adopt(const std::string& from, const std::string& to) override;
    server::Expected<> remove(const std::string& path) override;
    void remove_if_empty(const std::string& folder) override;
};

}  // namespace cairn::client
