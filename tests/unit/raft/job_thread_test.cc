#include "raft/base/job_thread.h"

#include <array>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include <doctest/doctest.h>
#include <pthread.h>

#include "tests/support/snapshot_testing.h"

namespace cairn::raft::test {
namespace {

// Holds the thread up in a job until told.
class Obstacle {
 public:
    explicit Obstacle(JobThread& thread) {
        REQUIRE(thread.submit([this] {
            reached_.set_value();
            gone_.get_future().wait();
        }));
        reached_.get_future().wait();
    }
    void remove() { gone_.set_value(); }

 private:
    std::promise<void> reached_;
    std::promise<void> gone_;
};

}  // namespace

TEST_CASE("job thread: does jobs in order, on a thread of its own") {
    MemoryFileSystem files;
    const std::string bytes = snapshot_bytes(100);
    std::vector<int> order;
    std::string name;
    std::thread::id id;
    std::promise<std::string> finished;
    const auto opened = open_snapshots(files);
    SnapshotStore& store = *opened;
    JobThread thread("cairn-snap", 200);
    REQUIRE(thread.submit([&] {
        std::array<char, 16> text{};
        pthread_getname_np(pthread_self(), text.data(), text.size());
        name = text.data();
        id = std::this_thread::get_id();
        REQUIRE(store.writer().create(snapshot_meta(10)).has_value());
    }));
    for (int i = 0; i < 100; ++i) {
        REQUIRE(thread.submit([&, i] {
            order.push_back(i);
            REQUIRE(store.writer()
                        .append(std::string_view(bytes).substr(static_cast<std::size_t>(i), 1))
                        .has_value());
        }));
    }
    REQUIRE(thread.submit([&] {
        REQUIRE(store.writer().commit().has_value());
        finished.set_value(latest_bytes(store).value());
    }));
    CHECK(finished.get_future().get() == bytes);
    CHECK(name == "cairn-snap");
    CHECK(id != std::this_thread::get_id());
    REQUIRE(order.size() == 100);
    for (int i = 0; i < 100; ++i) {
        REQUIRE(order[static_cast<std::size_t>(i)] == i);
    }
}

TEST_CASE("job thread: a full queue refuses at once, and takes jobs again") {
    int done = 0;
    JobThread thread("test", 3);
    Obstacle obstacle(thread);
    const auto count = [&done] { ++done; };
    CHECK(thread.submit(count));
    CHECK(thread.submit(count));
    CHECK_FALSE(thread.submit(count));
    obstacle.remove();
    std::promise<int> told;
    // Room comes when the thread ends a job.
    while (!thread.submit([&] { told.set_value(done); })) {
        std::this_thread::yield();
    }
    CHECK(told.get_future().get() == 2);
}

TEST_CASE("job thread: stop lets the job that runs end, drops the others") {
    const auto held = std::make_shared<int>(0);
    auto thread = std::make_unique<JobThread>("test", ~std::size_t{0});
    Obstacle obstacle(*thread);
    REQUIRE(thread->submit([held] { ++*held; }));
    std::thread stopper([&] { thread->stop(); });
    // It is refused once stop() has begun: then the job that waits will not be run.
    while (thread->submit([] {})) {
        std::this_thread::yield();
    }
    obstacle.remove();
    stopper.join();
    CHECK(*held == 0);
    CHECK(held.use_count() == 1);
    CHECK_FALSE(thread->submit([] {}));
    thread->stop();
}

}  // namespace cairn::raft::test
