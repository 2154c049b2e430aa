#include "server/tools/backup_report.h"

#include <algorithm>
#include <set>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/snapshot.h"
#include "server/base/printable.h"
#include "server/base/progress_line.h"

namespace cairn::server {
namespace {

// The report of the newest generation, with the ranges and problems of all.
nlohmann::ordered_json verify_generations(BackupReader::Generations& generations) {
    nlohmann::ordered_json all;
    for (auto& [number, directory] : generations) {
        nlohmann::ordered_json one = verify_backup_directory(directory);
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

std::vector<std::string> checkpoint_problems(const BackupReader& reader) {
    std::vector<std::string> problems;
    for (const std::string& path : reader.damaged_checkpoints()) {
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

// Finds stores that the catalog had, but that have no files. That is no damage: --keep may have
// removed them, or the store was deleted before its first backup.
std::vector<std::string> missing_store_warnings(BackupReader& reader) {
    std::set<std::string> names;
    if (const auto found = reader.stores().find(std::string(fsm::default_store_name));
        found != reader.stores().end()) {
        for (const auto& [number, directory] : found->second) {
            names.insert(directory.store_names().begin(), directory.store_names().end());
        }
    }
    std::vector<std::string> warnings;
    for (const std::string& name : names) {
        if (!reader.stores().contains(name)) {
            warnings.push_back(
                "the store " + name +
                " has no files, so the whole cluster can't be restored to a time when it existed");
        }
    }
    return warnings;
}

std::string backup_verdict(const std::string& path, bool is_sound, bool is_damaged, bool is_newer) {
    return printable(path) + (is_sound     ? ": intact\n"
                              : is_damaged ? ": CORRUPT\n"
                              : is_newer   ? ": NOT CHECKED; upgrade Cairn\n"
                                           : ": INCOMPLETE\n");
}

}  // namespace

nlohmann::ordered_json verify_backups(BackupReader& reader, std::string& text) {
    nlohmann::ordered_json stores = nlohmann::ordered_json::array();
    bool is_sound = true;
    bool is_newer = false;
    bool is_damaged = !reader.damaged_checkpoints().empty();
    for (auto& [name, generations] : reader.stores()) {
        const ProgressLine progress("checking store", stores.size() + 1, reader.stores().size());
        nlohmann::ordered_json report = verify_generations(generations);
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
        text += fmt::format("store {} of cluster {:016x}{}\n{}", name, origin.cluster_id,
                            report["current"] == true ? "" : " (not in the newest moment)",
                            backup_report_text(report, "  "));
        stores.push_back(std::move(report));
    }
    const std::vector<std::string> problems = checkpoint_problems(reader);
    for (const std::string& problem : problems) {
        text += "problem: " + printable(problem) + "\n";
    }
    std::vector<std::string> warnings = missing_store_warnings(reader);
    warnings.insert(warnings.end(), reader.warnings().begin(), reader.warnings().end());
    for (const std::string& warning : warnings) {
        text += "warning: " + printable(warning) + "\n";
    }
    is_sound = is_sound && problems.empty();
    text += backup_verdict(reader.path(), is_sound, is_damaged, is_newer);
    return {{"directory", reader.path()},
            {"sound", is_sound},
            {"stores", stores},
            {"problems", problems},
            {"warnings", warnings}};
}

}  // namespace cairn::server
