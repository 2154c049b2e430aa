#include <filesystem>
#include <string>

#include <doctest/doctest.h>
#include <unistd.h>

#include "raft/disk/data_directory.h"
#include "server/tools/directory_lock.h"

namespace cairn::server {

TEST_CASE("shared lock: excludes a node but not other tools, and creates no file") {
    namespace fs = std::filesystem;
    const fs::path root =
        fs::temp_directory_path() / ("cairn-lock-test-" + std::to_string(::getpid()));
    fs::create_directories(root / "bare");
    const std::string data = (root / "data").string();
    std::string error;
    {
        auto node = raft::DataDirectory::open(raft::posix_file_system(), data, error);
        REQUIRE_MESSAGE(node != nullptr, error);
        REQUIRE(node->rejoin({.cluster_id = 1, .node_id = 1}) == "");
        CHECK(lock_for_reading(data).error().text ==
              data + ": a running node is using this data directory; stop it first");
        node.reset();
        const auto first = lock_for_reading(data);
        const auto second = lock_for_reading(data);
        REQUIRE(first.has_value());
        REQUIRE(second.has_value());
        CHECK(raft::DataDirectory::open(raft::posix_file_system(), data, error) == nullptr);
    }
    CHECK(raft::DataDirectory::open(raft::posix_file_system(), data, error) != nullptr);
    CHECK(lock_for_reading((root / "bare").string()).has_value());
    CHECK(fs::is_empty(root / "bare"));
    CHECK_FALSE(lock_for_reading((root / "data" / "lock").string()).has_value());
    fs::remove_all(root);
}

}  // namespace cairn::server
