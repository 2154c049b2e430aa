#include "server/client/files/file_batch.h"

#include <csignal>
#include <filesystem>
#include <iterator>
#include <random>
#include <string>

#include <doctest/doctest.h>
#include <sys/wait.h>
#include <unistd.h>

#include "server/client/files/folder_writer.h"

namespace cairn::client {
namespace {

struct BatchedFolder {
    BatchedFolder() { REQUIRE(writer.create_root().has_value()); }
    ~BatchedFolder() { std::filesystem::remove_all(root); }
    BatchedFolder(const BatchedFolder&) = delete;
    BatchedFolder& operator=(const BatchedFolder&) = delete;

    bool add(int count, FileBatch& batch) {
        for (int number = 0; number < count; ++number) {
            if (!writer.replace(std::to_string(number), "new", std::nullopt, batch)) {
                return false;
            }
        }
        return true;
    }
    std::ptrdiff_t entry_count() const {
        return std::distance(std::filesystem::directory_iterator(root), {});
    }

    const std::filesystem::path root =
        std::filesystem::temp_directory_path() / ("cairn-batch-" + std::to_string(::getpid()));
    FolderWriter writer{root};
};

TEST_CASE_FIXTURE(BatchedFolder, "file batch: files get their names with the commit") {
    FileBatch batch(100);
    REQUIRE(add(100, batch));
    CHECK(!writer.look("0", "new")->is_equal);
    REQUIRE(batch.commit().has_value());
    CHECK(writer.look("0", "new")->is_equal);
    CHECK(writer.look("99", "new")->is_equal);
    CHECK(entry_count() == 100);
}

TEST_CASE_FIXTURE(BatchedFolder, "file batch: a failed rename leaves no temporary file") {
    std::filesystem::create_directory(root / "40");
    {
        FileBatch batch(100);
        REQUIRE(add(100, batch));
        const server::Expected<> committed = batch.commit();
        REQUIRE(!committed);
        CHECK(committed.error().text.starts_with(writer.path_of("40")));
        CHECK(batch.size() == 60);
    }
    CHECK(entry_count() == 41);
}

TEST_CASE_FIXTURE(BatchedFolder, "file batch: a signal removes all temporary files") {
    const pid_t child = ::fork();
    if (child == 0) {
        std::signal(SIGTERM, SIG_DFL);
        FileBatch batch(100);
        ::_exit(add(100, batch) ? std::raise(SIGTERM) : 1);
    }
    int status = 0;
    REQUIRE(::waitpid(child, &status, 0) == child);
    CHECK((WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM));
    CHECK(entry_count() == 0);
}

TEST_CASE("file batch: the wait for other programs' data grows only with the number of files") {
    CHECK(!SyncBudget(100'000).take(3, 0));
    CHECK(!SyncBudget(100'000).take(1000, UINT64_MAX));
    CHECK(SyncBudget(1000).take(1000, 8 << 20));
    std::mt19937_64 dice(1);
    for (int round = 0; round < 100; ++round) {
        const std::size_t batch_count = 1 + dice() % 100;
        SyncBudget budget(1000 * batch_count);
        std::uint64_t waited_bytes = 0;
        for (std::size_t at = 0; at < batch_count; ++at) {
            const std::uint64_t bytes = dice() >> (30 + dice() % 20);
            waited_bytes += budget.take(1000, bytes) ? bytes : 0;
        }
        CHECK(waited_bytes <= batch_count * 1000 * 128 * 1024);
    }
}

}  // namespace
}  // namespace cairn::client
