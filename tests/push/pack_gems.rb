# Turns Debian's installed Ruby libraries into gems, and writes their index to /gems.
require "fileutils"
require "rubygems/package"
require "tmpdir"

FileUtils.mkdir_p("/gems/gems")
Gem::Specification.reject { |spec| spec.default_gem? || %w[bundler rubygems-update].include?(spec.name) }.each do |spec|
  Dir.mktmpdir do |stage|
    FileUtils.cp_r("#{spec.full_gem_path}/.", stage) if File.directory?(spec.full_gem_path)
    # Debian installs compiled code, and the files of some libraries, outside of the gem's directory.
    package = `dpkg --search #{spec.loaded_from}`[/^[^:]+/]
    outside = package.start_with?("libruby") ? [] : `dpkg --listfiles #{package}`.lines(chomp: true)
    (outside + Dir["#{spec.extension_dir}/**/*.so"]).select { |path| File.file?(path) }.each do |path|
      name = path[%r{/vendor_ruby/(?:[\d.]+/)?(.+)}, 1] || path[/^#{spec.extension_dir}\/(.+\.so)/, 1]
      FileUtils.install(path, "#{stage}/lib/#{name}".tap { |to| FileUtils.mkdir_p(File.dirname(to)) }) if name
    end
    Dir.chdir(stage) do
      spec.executables.select! { |name| File.file?("#{spec.bindir}/#{name}") }
      spec.extensions, spec.extra_rdoc_files, spec.test_files, spec.cert_chain = [], [], [], []
      spec.require_paths = spec.raw_require_paths | ["lib"]
      spec.files = Dir.glob("**/*", File::FNM_DOTMATCH).select { |path| File.file?(path) }
      Gem::Package.build(spec, true, false, "/gems/gems/#{spec.full_name}.gem")
    end
  end
end
system("gem", "generate_index", "--directory", "/gems", exception: true)
