// The report of verify.h for people.
#include <cstdint>
#include <string>
#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;

// A number, or a string in which a terminal finds nothing to act on.
std::string shown(const Json& json) {
    return json.is_string() ? printable(json.get_ref<const std::string&>()) : json.dump();
}

std::string counted(const Json& count, std::string_view singular) {
    return fmt::format("{} {}{}", count.dump(), singular, count == 1 ? "" : "s");
}

// The values, and the access tokens if there are any, in a snapshot or the whole directory.
std::string state_text(const Json& report) {
    const Json& tokens = report["access_tokens"];
    return counted(report["values"], "value") +
           (tokens == 0 ? "" : ", " + counted(tokens, "access token"));
}

std::string usage_text(const Json& report) {
    const std::string used = byte_size_text(report["data_bytes"].get<std::uint64_t>());
    return !report.contains("limits")
               ? used
               : used + " of " +
                     byte_size_text(report["limits"]["data_bytes"].get<std::uint64_t>());
}

std::string segment_text(const Json& segment) {
    std::string text =
        fmt::format("{}: {} in {}", shown(segment["file"]), counted(segment["records"], "record"),
                    counted(segment["appends"], "write"));
    if (segment["first_index"] != 0) {
        text += fmt::format(", entries {} to {}", shown(segment["first_index"]),
                            shown(segment["last_index"]));
    }
    text += ", ends at offset " + shown(segment["end_offset"]);
    if (segment["tail"] == "torn") {
        text += "; the last record is incomplete, as after a crash; the next start removes it";
    } else if (segment["tail"] != "blank") {
        text += "; followed by old data from an earlier use of the file, or an incomplete record";
    }
    return text + "\n";
}

std::string summary_text(const Json& report) {
    const Json& damage = report["damage"];
    std::string text = damage.empty() ? "intact: "
                                      : fmt::format("CORRUPT, {}; readable data: ",
                                                    counted(damage.size(), "problem"));
    if (report.contains("cluster_id")) {
        text += fmt::format("cluster {}, node {}, ", shown(report["cluster_id"]),
                            shown(report["node_id"]));
    }
    text += fmt::format(
        "term {}, {}, first index {}, last index {}, snapshot index {}", shown(report["term"]),
        report["voted_for"] == 0 ? "no vote" : "vote for node " + shown(report["voted_for"]),
        shown(report["first_index"]), shown(report["last_index"]), shown(report["snapshot_index"]));
    if (report["fits"] == true) {
        text += fmt::format(", {}, digest {}", state_text(report), shown(report["digest"]));
    }
    if (report.contains("stores_without_data")) {
        text += "; no data of " + counted(report["stores_without_data"].size(), "store");
    }
    return text + "\n";
}

std::string snapshots_text(const Json& report) {
    std::string text;
    for (const Json& snapshot : report["snapshots"]) {
        text += fmt::format("{}: index {}, term {}, {}, {}, digest {}, data {}\n",
                            shown(snapshot["file"]), shown(snapshot["index"]),
                            shown(snapshot["term"]), counted(snapshot["bytes"], "byte"),
                            state_text(snapshot), shown(snapshot["digest"]), usage_text(snapshot));
    }
    return text;
}

// A store has no name if the catalog is unreadable, or no longer has it.
std::string verified_store_text(const Json& store) {
    const std::string name = store.contains("name") ? "\"" + shown(store["name"]) + "\" " : "";
    std::string text =
        snapshots_text(store) + fmt::format("store {}({}): ", name, shown(store["directory"]));
    if (store["fits"] != true) {
        return text + "inconsistent, or not compared because of the problems below\n";
    }
    text += fmt::format("term {}, last index {}, snapshot index {}, {}, digest {}, data {}",
                        shown(store["term"]), shown(store["last_index"]),
                        shown(store["snapshot_index"]), state_text(store), shown(store["digest"]),
                        usage_text(store));
    if (store.contains("history_files")) {
        text += ", " + counted(store["history_files"], "history file");
    }
    return text + "\n";
}

}  // namespace

std::string damage_line(const Json& damage) {
    return fmt::format("problem: {}: {}{}\n", shown(damage["file"]), shown(damage["what"]),
                       damage.contains("store") ? " (store " + shown(damage["store"]) + ")" : "");
}

std::string verify_text(const Json& report) {
    std::string text;
    if (report.contains("cluster_id")) {
        text += fmt::format("{}/identity: cluster {}, node {}\n", shown(report["directory"]),
                            shown(report["cluster_id"]), shown(report["node_id"]));
    }
    for (const Json& segment : report["segments"]) {
        text += segment_text(segment);
    }
    text += snapshots_text(report) + "log and snapshot: ";
    if (report["fits"] != true) {
        text += "inconsistent, or not compared because of the problems below\n";
    } else if (report["log_replaced"] == true) {
        text +=
            "the log doesn't continue the snapshot, as after a crash while a snapshot was "
            "installed; the next start discards the log\n";
    } else {
        text += "consistent\n";
    }
    if (report["fits"] == true) {
        text += "data: " + usage_text(report) + "\n";
    }
    if (report.contains("history_files")) {
        text += "history: " + counted(report["history_files"], "file") + "\n";
    }
    for (const Json& store : report.value("stores", Json::array())) {
        text += verified_store_text(store);
    }
    for (const Json& warning : report.value("warnings", Json::array())) {
        text += fmt::format("warning: {}: {}\n", shown(warning["file"]), shown(warning["what"]));
    }
    for (const Json& name : report.value("stores_without_data", Json::array())) {
        text += fmt::format(
            "warning: this node has no data of store {}; unless another member has it, restore the "
            "store from a backup\n",
            shown(name));
    }
    for (const Json& note : report["notes"]) {
        text += "note: " + shown(note) + "\n";
    }
    for (const Json& damage : report["damage"]) {
        text += damage_line(damage);
    }
    return text + summary_text(report);
}

}  // namespace cairn::server
