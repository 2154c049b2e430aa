// The loop of a test that fails each operation of a simulated disk and bucket once.
// BACKUP_OPERATIONS=5,7 fails only the operations with those numbers.
#pragma once

#include <array>
#include <cstdlib>
#include <functional>
#include <string>

#include <doctest/doctest.h>
#include <spdlog/fmt/fmt.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/backup/machine.h"
#include "tests/sim/trace.h"

namespace cairn::sim::backup_sweep {

using Fault = FailingFileSystem::Fault;

// Returns the text of the exception, if any.
inline std::string failure_of(const std::function<void()>& check) {
    try {
        check();
    } catch (const std::exception& error) {
        return std::string("failed: ") + error.what();
    }
    return {};
}

// A scene can't be copied, and building it for each run would take most of the time. If `check`
// succeeds, the parent gets the `note` that it has left.
inline std::string failure_in_child(const std::function<void()>& check, std::string& note) {
    std::array<int, 2> ends{};
    require(::pipe(ends.data()) == 0, "can't make a pipe");
    const pid_t child = ::fork();
    require(child >= 0, "can't fork");
    if (child == 0) {
        const std::string failure = failure_of(check);
        const std::string text = failure.empty() ? note : failure;
        const bool is_sent = ::write(ends[1], text.data(), text.size()) == std::ssize(text);
        ::_exit(is_sent && failure.empty() ? 0 : 1);
    }
    ::close(ends[1]);
    std::string text;
    std::array<char, 4096> buffer{};
    for (ssize_t bytes = 0; (bytes = ::read(ends[0], buffer.data(), buffer.size())) > 0;) {
        text.append(buffer.data(), static_cast<std::size_t>(bytes));
    }
    ::close(ends[0]);
    int status = 0;
    require(::waitpid(child, &status, 0) == child, "can't wait for the child");
    note = status == 0 ? text : "";
    return status == 0 ? "" : fmt::format("{} (wait status {})", text, status);
}

// The bucket's operations take their numbers from the disk, so that there is one sequence.
inline void count_with_disk(SimBucket& bucket, FailingFileSystem& files) {
    bucket.chooses_failure = [&files](const char* operation, const std::string& name) {
        return files.exists(fmt::format("in place of the bucket's {} {}", operation, name))
            .has_error();
    };
}

// Lets `act` run into the fault, and then `check` on a disk that works. Violations name the fault.
inline void strike(FailingFileSystem& files, std::uint64_t number, Fault fault,
                   const std::function<void()>& act, const std::function<void()>& check) {
    using Crash = FailingFileSystem::Crash;
    files.arm(number, fault);
    const std::string failure = failure_of([&] {
        act();
        files.disarm();
        if (fault == Fault::power_loss) {
            files.crash(std::array{Crash::drop, Crash::keep, Crash::tear}.at(number % 3), number);
        }
        check();
    });
    require(failure.empty(), files.strike() ? files.strike()->text() : "no fault", " ", failure);
    require(number == 0 || files.strike(), "operation ", number, " wasn't reached");
}

// `attempt` returns its failure, if any.
inline void sweep(const std::string& name, std::uint64_t operations, std::uint64_t operations_min,
                  const std::function<std::string(std::uint64_t, Fault)>& attempt) {
    constexpr int failures_max = 5;
    MESSAGE(name, ": ", operations, " operations");
    CHECK_MESSAGE(operations >= operations_min, name);
    const char* const only = std::getenv("BACKUP_OPERATIONS");
    int failures = 0;
    for (std::uint64_t number = 1; number <= operations && failures < failures_max; ++number) {
        if (only != nullptr &&
            fmt::format(",{},", only).find(fmt::format(",{},", number)) == std::string::npos) {
            continue;
        }
        for (const Fault fault : {Fault::error, Fault::power_loss}) {
            if (const std::string failure = attempt(number, fault); !failure.empty()) {
                FAIL_CHECK(name, ", operation ", number, ": ", failure);
                ++failures;
            }
        }
    }
}

}  // namespace cairn::sim::backup_sweep
