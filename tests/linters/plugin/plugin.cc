// A plugin for clang-tidy that adds Cairn's own checks, and keeps clang-tidy out of the files that
// aren't being checked. tests/linters/clang_tidy.py compiles and loads it.
//
// Each argument names a file to check: `all=PATH`, or `own=PATH` for only the plugin's checks.
// The argument `exact` turns off the shortcuts of algorithm_concepts.h and lazy_instances.h.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <clang/AST/ASTConsumer.h>
#include <clang/AST/ASTContext.h>
#include <clang/Frontend/CompilerInstance.h>
#include <clang/Frontend/FrontendPluginRegistry.h>
#include <clang/Lex/MacroInfo.h>
#include <clang/Lex/PPCallbacks.h>
#include <clang/Lex/Preprocessor.h>
#include <clang/Sema/SemaConsumer.h>

#include "tests/linters/plugin/algorithm_concepts.h"
#include "tests/linters/plugin/conditional_awaits.h"
#include "tests/linters/plugin/include_graph.h"
#include "tests/linters/plugin/lazy_instances.h"
#include "tests/linters/plugin/missing_includes.h"
#include "tests/linters/plugin/requirements.h"
#include "tests/linters/plugin/short_names.h"

namespace cairn::lint {
namespace {

struct CheckedFile {
    File file = nullptr;
    bool is_source = false;
    bool has_all_checks = false;
    std::vector<clang::Decl*> declarations;
};

struct MacroUse {
    const clang::IdentifierInfo* name = nullptr;
    clang::SourceLocation location;
};

class Checker : public clang::SemaConsumer {
 public:
    Checker(clang::Preprocessor& preprocessor, const std::vector<std::string>& arguments)
        : preprocessor_(preprocessor), sources_(preprocessor.getSourceManager()), graph_(sources_) {
        for (const llvm::StringRef argument : arguments) {
            if (argument == "exact") {
                is_exact_ = true;
                continue;
            }
            const auto [checks, path] = argument.split('=');
            const File file = graph_.file_named(path);
            if (file == nullptr) {
                llvm::reportFatalUsageError("no such file: " + path);
            }
            positions_[file] = files_.size();
            files_.push_back({file, !path.ends_with(".h"), checks == "all", {}});
        }
    }

    void InitializeSema(clang::Sema& sema) override {
        if (!is_exact_) {
            sema.TemplateInstCallbacks.push_back(std::make_unique<LazyInstances>());
        }
    }

    bool HandleTopLevelDecl(clang::DeclGroupRef group) override {
        for (clang::Decl* declaration : is_exact_ ? clang::DeclGroupRef() : group) {
            assume_algorithm_concepts(*declaration);
        }
        return true;
    }

    void add_include(clang::SourceLocation location, File included) {
        graph_.add(graph_.file_of(location), included);
    }

    void add_macro_use(const clang::Token& name) {
        // The definition of a macro that uses another one has been checked, or is a library's.
        if (name.getLocation().isFileID() && checked_file_at(name.getLocation()) != nullptr) {
            macro_uses_.push_back({name.getIdentifierInfo(), name.getLocation()});
        }
    }

    // Function bodies of libraries, and their instances, would take most of the time.
    bool shouldSkipFunctionBody(clang::Decl* function) override {
        return checked_file_at(function->getLocation()) == nullptr;
    }

    // This runs before clang-tidy's checks.
    void HandleTranslationUnit(clang::ASTContext& context) override {
        ShortNames short_names;
        std::vector<clang::Decl*> for_clang_tidy;
        for (clang::Decl* declaration : context.getTranslationUnitDecl()->decls()) {
            if (!sources_.isInSystemHeader(declaration->getLocation())) {
                short_names.add_all(*declaration);
            }
            CheckedFile* checked = checked_file_at(declaration->getLocation());
            if (checked != nullptr && !declaration->isImplicit()) {
                checked->declarations.push_back(declaration);
                if (checked->has_all_checks) {
                    for_clang_tidy.push_back(declaration);
                }
            }
        }
        // After an error the syntax tree has gaps, and clang-tidy reports the error.
        if (!context.getDiagnostics().hasUncompilableErrorOccurred()) {
            for (const CheckedFile& checked : files_) {
                check(checked, short_names);
            }
            for (const MacroUse& use : macro_uses_) {
                check(use);
            }
        }
        context.setTraversalScope(for_clang_tidy);
    }

 private:
    CheckedFile* checked_file_at(clang::SourceLocation location) {
        const auto found = positions_.find(graph_.file_of(location));
        return found != positions_.end() ? &files_[found->second] : nullptr;
    }

    void check(const CheckedFile& checked, ShortNames& short_names) {
        Requirements needs(sources_, graph_, checked.file);
        MissingIncludes includes(needs, short_names, checked.is_source);
        ConditionalAwaits awaits(sources_);
        for (clang::Decl* declaration : checked.declarations) {
            includes.TraverseDecl(declaration);
            awaits.TraverseDecl(declaration);
        }
    }

    void check(const MacroUse& use) {
        clang::SourceLocation origin;
        for (const clang::MacroDirective* each =
                 preprocessor_.getLocalMacroDirectiveHistory(use.name);
             each != nullptr; each = each->getPrevious()) {
            if (each->getKind() == clang::MacroDirective::MD_Define) {
                origin = each->getLocation();
                if (graph_.sees(graph_.file_of(use.location), graph_.file_of(origin))) {
                    return;
                }
            }
        }
        if (origin.isValid()) {
            report_missing(sources_, use.location, "the macro " + use.name->getName(), origin);
        }
    }

    clang::Preprocessor& preprocessor_;
    const clang::SourceManager& sources_;
    IncludeGraph graph_;
    std::vector<CheckedFile> files_;
    llvm::DenseMap<File, std::size_t> positions_;  // in files_
    std::vector<MacroUse> macro_uses_;
    bool is_exact_ = false;
};

class Recorder : public clang::PPCallbacks {
 public:
    explicit Recorder(Checker& checker) : checker_(checker) {}

    // Also called for a file that its guard or #pragma once skips.
    void InclusionDirective(clang::SourceLocation hash, const clang::Token&, llvm::StringRef, bool,
                            clang::CharSourceRange, clang::OptionalFileEntryRef file,
                            llvm::StringRef, llvm::StringRef, const clang::Module*, bool,
                            clang::SrcMgr::CharacteristicKind) override {
        if (file) {
            checker_.add_include(hash, &file->getFileEntry());
        }
    }

    void MacroExpands(const clang::Token& name, const clang::MacroDefinition&, clang::SourceRange,
                      const clang::MacroArgs*) override {
        checker_.add_macro_use(name);
    }

 private:
    Checker& checker_;
};

class Action : public clang::PluginASTAction {
 protected:
    std::unique_ptr<clang::ASTConsumer> CreateASTConsumer(clang::CompilerInstance& compiler,
                                                          llvm::StringRef) override {
        compiler.getFrontendOpts().SkipFunctionBodies = true;
        auto checker = std::make_unique<Checker>(compiler.getPreprocessor(), arguments_);
        compiler.getPreprocessor().addPPCallbacks(std::make_unique<Recorder>(*checker));
        return checker;
    }

    bool ParseArgs(const clang::CompilerInstance&,
                   const std::vector<std::string>& arguments) override {
        arguments_ = arguments;
        return true;
    }

    ActionType getActionType() override { return AddBeforeMainAction; }

 private:
    std::vector<std::string> arguments_;
};

const clang::FrontendPluginRegistry::Add<Action> registration("cairn", "Cairn's own checks");

}  // namespace
}  // namespace cairn::lint
