// Real files. The operating system may write or read less than requested, or be interrupted. To
// test that, this file replaces two functions of the C library for the whole test program.
#include "raft/disk/file_system.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include <doctest/doctest.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "raft/disk/file_disposer.h"

namespace {

struct Limits {
    std::size_t bytes_max = SIZE_MAX;  // of one call
    int interrupted_every = 0;         // so often a call is interrupted by a signal
    int calls = 0;
    bool writes_nothing = false;
    std::size_t full_after_bytes = SIZE_MAX;
    std::size_t written = 0;
};

// The calls of this thread only.
thread_local Limits* limits = nullptr;

bool is_interrupted() {
    ++limits->calls;
    if (limits->interrupted_every == 0 || limits->calls % limits->interrupted_every != 0) {
        return false;
    }
    errno = EINTR;
    return true;
}

}  // namespace

// With 64-bit offsets, calls of pwritev() and pread() go to these names.
extern "C" ssize_t pwritev64(int file, const iovec* parts, int count, off_t offset) {
    if (limits == nullptr) {
        return ::syscall(SYS_pwritev, file, parts, count, offset, 0);
    }
    if (is_interrupted()) {
        return -1;
    }
    if (limits->writes_nothing) {
        return 0;
    }
    std::string bytes;
    for (int i = 0; i < count; ++i) {
        bytes.append(static_cast<const char*>(parts[i].iov_base), parts[i].iov_len);
    }
    const std::size_t room = limits->full_after_bytes - limits->written;
    if (room == 0) {
        errno = ENOSPC;
        return -1;
    }
    bytes.resize(std::min({bytes.size(), limits->bytes_max, room}));
    limits->written += bytes.size();
    return ::syscall(SYS_pwrite64, file, bytes.data(), bytes.size(), offset);
}

extern "C" ssize_t pread64(int file, void* buffer, size_t size, off_t offset) {
    if (limits == nullptr) {
        return ::syscall(SYS_pread64, file, buffer, size, offset);
    }
    if (is_interrupted()) {
        return -1;
    }
    return ::syscall(SYS_pread64, file, buffer, std::min(size, limits->bytes_max), offset);
}

namespace {

using namespace cairn::raft;

class TemporaryFile {
 public:
    TemporaryFile() {
        directory_ = "/tmp/cairn-short-write-XXXXXX";
        REQUIRE(::mkdtemp(directory_.data()) != nullptr);
        auto opened = posix_file_system().open(path(), FileSystem::OpenMode::create_new);
        REQUIRE(opened);
        file_ = std::move(*opened);
    }
    TemporaryFile(const TemporaryFile&) = delete;
    TemporaryFile& operator=(const TemporaryFile&) = delete;
    ~TemporaryFile() {
        limits = nullptr;
        ::unlink(path().c_str());
        ::rmdir(directory_.c_str());
    }
    File& operator*() { return *file_; }
    File* operator->() { return file_.get(); }
    std::string path() const { return directory_ + "/file"; }
    void close() { file_.reset(); }

 private:
    std::string directory_;
    std::unique_ptr<File> file_;
};

// Parts of all sizes, empty ones too, and more than one call takes.
std::vector<std::string> some_parts() {
    std::vector<std::string> parts;
    for (std::size_t i = 0; i < 700; ++i) {
        parts.emplace_back(i % 5 == 0 ? 0 : i % 23, static_cast<char>('a' + i % 26));
    }
    return parts;
}

void write_text(File& file, std::uint64_t offset, std::string_view text) {
    const std::array parts{text.substr(0, text.size() / 3), text.substr(text.size() / 3)};
    REQUIRE(file.write_at(offset, parts));
}

// Removes the file and waits until the disposer has closed it. Returns the size that it had then.
off_t size_when_disposed(const std::string& path) {
    const int handle = ::open(path.c_str(), O_PATH);  // doesn't count as having it open
    pollfd closed{::inotify_init1(IN_CLOEXEC), POLLIN, 0};
    REQUIRE(::inotify_add_watch(closed.fd, path.c_str(), IN_CLOSE_WRITE) >= 0);
    REQUIRE(posix_file_system().remove(path));
    CHECK(::access(path.c_str(), F_OK) != 0);
    CHECK(::poll(&closed, 1, 60'000) == 1);
    struct stat status{};
    CHECK(::fstat(handle, &status) == 0);
    ::close(closed.fd);
    ::close(handle);
    return status.st_size;
}

}  // namespace

TEST_CASE("file system: a short write or read is continued, an interrupted one repeated") {
    const std::vector<std::string> parts = some_parts();
    const std::vector<std::string_view> views(parts.begin(), parts.end());
    std::string all;
    for (const std::string& part : parts) {
        all += part;
    }
    for (const std::size_t bytes_max : {1U, 2U, 7U, 22U, 100U, 4096U, 1U << 20U}) {
        CAPTURE(bytes_max);
        TemporaryFile file;
        Limits short_ones{bytes_max, 3};
        limits = &short_ones;
        REQUIRE(file->write_at(11, views));
        CHECK(short_ones.written == all.size());
        std::string read;
        REQUIRE(file->read_at(11, all.size() + 100, read));
        CHECK(read == all);
    }
}

TEST_CASE("file system: a disk that is full in the middle of a write is told of") {
    TemporaryFile file;
    Limits full;
    full.full_after_bytes = 100;
    limits = &full;
    const std::vector<std::string_view> views(10, "0123456789abcdef");
    const auto written = file->write_at(0, views);
    REQUIRE(!written);
    CHECK(is_disk_full(written.error()));
}

TEST_CASE("file system: a read that fails returns no bytes") {
    const auto folder = posix_file_system().open("/", FileSystem::OpenMode::read);
    REQUIRE(folder.has_value());
    std::string bytes;
    CHECK((*folder)->read_at(0, 100, bytes).has_error());
    CHECK(bytes.empty());
}

TEST_CASE("file system: a write that gets nowhere ends") {
    TemporaryFile file;
    Limits nothing;
    nothing.writes_nothing = true;
    limits = &nothing;
    const std::string_view bytes = "bytes";
    CHECK(!file->write_at(0, {&bytes, 1}));
}

TEST_CASE("file system: writes in whole blocks keep what is before them") {
    TemporaryFile file;
    std::string expected(4U << 20, 'o');
    write_text(*file, 0, expected);
    file->write_whole_blocks();
    Limits unaligned{.bytes_max = 100'001};
    SUBCASE("directly") {}
    SUBCASE("if the file system refuses direct writes") {
        limits = &unaligned;
    }
    std::mt19937 random(1);
    std::size_t offset = 0;
    for (const std::size_t gap : {100, 5000}) {
        offset += gap;
        for (const std::size_t bytes : {8, 3988, 4096, 1, 0, 9000, (1 << 20) + 77, 56}) {
            std::string text(bytes, 0);
            std::ranges::generate(text, [&] { return static_cast<char>(random()); });
            write_text(*file, offset, text);
            text.append((4096 - (offset + bytes) % 4096) % 4096, '\0');
            expected.replace(offset, text.size(), text);
            offset += bytes;
        }
    }
    limits = nullptr;
    std::string found;
    const auto reader = posix_file_system().open(file.path(), FileSystem::OpenMode::read);
    REQUIRE(reader.value()->read_at(0, expected.size() + 1, found));
    CHECK((found == expected));
}

TEST_CASE("file system: a large file is freed in steps, unless it is still in use") {
    constexpr off_t bytes = 3 * FileDisposer::step_bytes + 1;
    TemporaryFile file;
    write_text(*file, bytes - 1, "x");
    file.close();
    SUBCASE("unused") {
        CHECK(size_when_disposed(file.path()) == 1);
    }
    SUBCASE("being read, as by a backup") {
        const auto reader = posix_file_system().open(file.path(), FileSystem::OpenMode::read);
        CHECK(size_when_disposed(file.path()) == bytes);
    }
    SUBCASE("with a hard link") {
        const std::string other = file.path() + "-link";
        REQUIRE(::link(file.path().c_str(), other.c_str()) == 0);
        CHECK(size_when_disposed(other) == bytes);
    }
}
