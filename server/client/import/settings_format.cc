// Turns the nested settings of JSON, YAML and TOML into values, one for each leaf.
#include <map>
#include <unordered_map>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/client/documents/literals.h"
#include "server/client/documents/setting.h"
#include "server/client/import/formats.h"

namespace cairn::client::importing {
namespace {

class SettingsFlattener {
 public:
    using Kind = DocumentNode::Kind;

    SettingsFlattener(Syntax syntax, const EntrySink& sink, InputReport& report,
                      std::size_t file_bytes)
        : syntax_(syntax),
          sink_(sink),
          report_(report),
          name_bytes_max_((std::size_t{32} << 20U) + 32 * file_bytes) {}

    void add_document(const DocumentNode& table) {
        lines_ = decltype(lines_)();
        start_ = Entry::Start::document;
        add_table(table, "");
    }

 private:
    void add_table(const DocumentNode& table, const std::string& folder) {
        if (!check_keys(table, folder)) {
            return;
        }
        for (const DocumentNode::Member& member : table.members) {
            const std::uint64_t line = member.line;
            const DocumentNode* const node = member.node;
            Entry entry{.place = {line}, .name = folder + member.key, .node = node};
            // Each leaf repeats the keys above it.
            name_bytes_ += entry.name.size();
            if (name_bytes_ > name_bytes_max_) {
                throw Failure(report_.place_text(entry.place) +
                              ": the names are too long; shorten the outer keys");
            }
            // At the top level, a slash is the usual way to write a whole name.
            if (!folder.empty() && member.key.contains('/')) {
                report_.warn(entry.place, entry.name,
                             "the key has a slash, so a variable or an export without a template "
                             "will show it as "
                             "several keys");
            }
            if (node->is_folder()) {
                add_table(*node, entry.name + "/");
            } else if (const auto [first, is_new] = lines_.emplace(entry.name, line); !is_new) {
                report_repeat(entry.name, line, first->second);
            } else {
                entry.value = value_of(*node);
                entry.type = recorded_type(syntax_, *node);
                entry.start = std::exchange(start_, Entry::Start::none);
                if ((entry.name + entry.value).find("<%") != std::string::npos) {
                    report_.warn(entry.place, entry.name,
                                 "<% … %> is stored as text; if Rails should fill it in, run the "
                                 "file through erb first");
                }
                sink_(entry);
            }
        }
    }

    // If two tables have one key, some libraries take the last, and others merge them.
    bool check_keys(const DocumentNode& table, const std::string& folder) {
        std::map<std::string_view, std::uint64_t> lines;
        for (const DocumentNode::Member& member : table.members) {
            if (const auto [first, is_new] = lines.emplace(member.key, member.line); !is_new) {
                report_repeat(folder + member.key, member.line, first->second);
                return false;
            }
        }
        return true;
    }

    void report_repeat(std::string_view name, std::uint64_t line, std::uint64_t first_line) {
        report_.error({line}, name,
                      fmt::format("line {} has the same name; remove one of them", first_line));
    }

    std::string value_of(const DocumentNode& leaf) {
        if (leaf.is_scalar()) {
            return leaf.kind == Kind::null ? "" : leaf.text;
        }
        check_all_keys(leaf);
        return compact_json(leaf);
    }

    void check_all_keys(const DocumentNode& node) {
        if (node.kind != Kind::table || check_keys(node, "")) {
            for (const DocumentNode::Member& member : node.members) {
                check_all_keys(*member.node);
            }
        }
    }

    Syntax syntax_;
    const EntrySink& sink_;
    InputReport& report_;
    const std::size_t name_bytes_max_;
    std::size_t name_bytes_ = 0;
    Entry::Start start_ = Entry::Start::none;  // for the next entry
    // By name, because a key can contain a slash. order-free: it isn't iterated.
    std::unordered_map<std::string, std::uint64_t> lines_;
};

}  // namespace

void read_settings(Syntax syntax, const Spool& text, Document& document, const EntrySink& sink,
                   InputReport& report) {
    if (text.size_bytes() > document_bytes_max()) {
        throw Failure(
            fmt::format("{} is too large; with this machine's memory, nested settings can have {}",
                        report.source(), server::byte_size_text(document_bytes_max())));
    }
    std::string whole(SpoolReader(text).ahead(text.size_bytes()));
    if (syntax == Syntax::json) {
        blank_final_commas(whole);
    }
    if (const auto error = parse_document(syntax, whole, &document)) {
        report.error({error->line}, error->text);
        return;
    }
    SettingsFlattener flattener(syntax, sink, report, whole.size());
    for (const DocumentNode* const root : document.roots()) {
        if (root->kind == DocumentNode::Kind::table) {
            flattener.add_document(*root);
        } else {
            report.error({},
                         "the file is a list or a single value, so it has no names; to store it as "
                         "one value, use cairn set NAME --file FILE");
        }
    }
}

}  // namespace cairn::client::importing
