#include "server/backup/backup_report.h"

#include <algorithm>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/snapshot.h"
#include "server/backup/cluster_periods.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

// A remote keeps expired generations if its credentials forbid deletion.
void excuse_expired_generation(nlohmann::ordered_json& report, std::vector<std::string>& warnings) {
    if (report["sound"] == false) {
        warnings.push_back(report["directory"].get<std::string>() +
                           ": has damaged or missing files, but they have expired");
        report["holes"] = report["damage"] = nlohmann::ordered_json::array();
        report["sound"] = true;
    }
}

// The report of the newest generation, with the ranges and problems of all.
nlohmann::ordered_json verify_generations(BackupReader& reader, const std::string& store,
                                          std::int64_t since_ns, StoreLifetimes& lifetimes,
                                          std::vector<std::string>* warnings) {
    nlohmann::ordered_json all;
    const auto mark = reader.checkpoint().find(store);
    for (auto& [number, directory] : reader.stores().at(store)) {
        const auto is_old = [since_ns](const BackupFile& file) { return file.time_ns <= since_ns; };
        const bool has_expired =
            !reader.checkpoint().empty() &&
            (mark == reader.checkpoint().end() || number < mark->second.generation) &&
            std::ranges::all_of(directory.bases(), is_old) &&
            std::ranges::all_of(directory.changes(), is_old);
        nlohmann::ordered_json one =
            verify_backup_directory(directory, since_ns, lifetimes, warnings);
        if (warnings != nullptr && has_expired) {
            excuse_expired_generation(one, *warnings);
        }
        one["cluster_id"] = hexadecimal(directory.origin().cluster_id);
        one["store"] = directory.origin().store;
        if (!all.is_null()) {
            one["sound"] = one["sound"] == true && all["sound"] == true;
            for (const char* const list : {"ranges", "holes", "damage"}) {
                one[list].insert(one[list].begin(), all[list].begin(), all[list].end());
            }
        }
        all = std::move(one);
    }
    return all;
}

std::vector<std::string> checkpoint_problems(const BackupReader& reader,
                                             const std::vector<std::string>& damaged) {
    std::vector<std::string> problems;
    problems.reserve(damaged.size());
    for (const std::string& path : damaged) {
        problems.push_back(path + ": corrupt or unreadable");
    }
    if (reader.checkpoint().empty()) {
        problems.emplace_back("there is no intact checkpoint, so stores may be missing");
    }
    for (const auto& [name, mark] : reader.checkpoint()) {
        if (mark.generation == 0) {
            problems.push_back("the store " + name + " has no backup yet");
        } else if (!reader.reaches(name, mark)) {
            problems.push_back(
                fmt::format("the store {} lacks files for index {}", name, mark.index));
        }
    }
    return problems;
}

// The part of the report that covers the whole cluster.
struct ClusterReport {
    nlohmann::ordered_json ranges = nlohmann::ordered_json::array();
    std::vector<std::string> problems;
    std::vector<std::string> warnings;
    std::string text;
};

ClusterReport report_cluster(BackupReader& reader, std::int64_t since_ns,
                             const StoreLifetimes& lifetimes,
                             const std::vector<std::string>& damaged_checkpoints) {
    ClusterReport report{.problems = checkpoint_problems(reader, damaged_checkpoints),
                         .warnings = reader.warnings()};
    const ClusterPeriods periods = find_cluster_periods(reader, lifetimes);
    for (const auto& [first_ns, last_ns] : periods.restorable) {
        // --to reads a time as the end of its last unit, where another store may have begun.
        const std::int64_t from_ns = (first_ns / ns_per_ms + 1) * ns_per_ms;
        const std::int64_t to_ns = (last_ns / ns_per_ms - 1) * ns_per_ms;
        if (from_ns <= to_ns) {
            report.ranges.push_back({{"first", {{"time", rfc3339_text(from_ns)}}},
                                     {"last", {{"time", rfc3339_text(to_ns)}}}});
            report.text += fmt::format("the whole cluster can be restored from {} to {}\n",
                                       rfc3339_text(from_ns), rfc3339_text(to_ns));
        }
    }
    for (const auto& [store, period] : periods.missing) {
        // Gaps between single backups are expected, so they are only warnings.
        if (period.last_ns - unnoticed_ns_max > since_ns) {
            (since_ns == 0 ? report.warnings : report.problems)
                .push_back(fmt::format("the store {} is missing from {} to {}", store,
                                       local_time_text(period.first_ns),
                                       local_time_text(period.last_ns)));
        }
    }
    for (const auto& [store, lives] : lifetimes) {
        if (!reader.stores().contains(store)) {
            report.warnings.push_back(
                "the store " + store +
                " has no files, so the whole cluster can't be restored to a time when it existed");
        }
    }
    for (const std::string& problem : report.problems) {
        report.text += "problem: " + printable(problem) + "\n";
    }
    for (const std::string& warning : report.warnings) {
        report.text += "warning: " + printable(warning) + "\n";
    }
    return report;
}

std::string backup_verdict(const std::string& path, bool is_sound, bool is_damaged, bool is_newer) {
    return printable(path) + (is_sound     ? ": intact\n"
                              : is_damaged ? ": CORRUPT\n"
                              : is_newer   ? ": NOT CHECKED; upgrade Cairn\n"
                                           : ": INCOMPLETE\n");
}

}  // namespace

nlohmann::ordered_json verify_backups(BackupReader& reader, std::string& text,
                                      std::vector<std::string>* warnings) {
    nlohmann::ordered_json stores = nlohmann::ordered_json::array();
    const std::vector<std::uint64_t> times = list_since_times(reader.files(), reader.path());
    const auto since_ns = static_cast<std::int64_t>(times.empty() ? 0 : times.back());
    StoreLifetimes lifetimes;
    bool is_sound = true;
    bool is_newer = false;
    const bool excuses_checkpoints = warnings != nullptr && reader.complete_checkpoint() != 0;
    const auto damaged_checkpoints =
        excuses_checkpoints ? std::vector<std::string>() : reader.damaged_checkpoints();
    bool is_damaged = !damaged_checkpoints.empty();
    for (auto& [name, generations] : reader.stores()) {
        const auto progress =
            reader.show_progress("checking store", stores.size() + 1, reader.stores().size());
        nlohmann::ordered_json report =
            verify_generations(reader, name, since_ns, lifetimes, warnings);
        is_sound = is_sound && report["sound"] == true;
        for (const nlohmann::ordered_json& damage : report["damage"]) {
            (damage["what"].get<std::string>().ends_with(fsm::upgrade_advice) ? is_newer
                                                                              : is_damaged) = true;
        }
        const BackupOrigin& origin = generations.rbegin()->second.origin();
        if (!reader.has_all_stores()) {
            report["directory"] = reader.path();
            text = backup_report_text(report) +
                   (origin.cluster_id == 0 ? "" : "It has " + origin.text() + ".\n") +
                   backup_verdict(reader.path(), is_sound, is_damaged, is_newer);
            return report;
        }
        report["store"] = name;
        report["current"] = reader.checkpoint().contains(name);
        text += fmt::format(
            "store {}{}{}\n{}", name,
            origin.cluster_id == 0 ? "" : " of cluster " + hexadecimal(origin.cluster_id),
            report["current"] == true ? "" : " (not in the newest moment)",
            backup_report_text(report, "  "));
        stores.push_back(std::move(report));
    }
    const ClusterReport cluster = report_cluster(reader, since_ns, lifetimes, damaged_checkpoints);
    is_sound = is_sound && cluster.problems.empty();
    text += cluster.text;
    text += backup_verdict(reader.path(), is_sound, is_damaged, is_newer);
    return {{"directory", reader.path()},
            {"sound", is_sound},
            {"stores", stores},
            {"ranges", cluster.ranges},
            {"problems", cluster.problems},
            {"warnings", cluster.warnings}};
}

}  // namespace cairn::server
