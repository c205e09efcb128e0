import java.util.List;
import java.util.Map;
import org.opensearch.common.settings.Settings;
import org.opensearch.common.xcontent.XContentType;
import org.opensearch.core.common.bytes.BytesArray;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.script.mustache.MustachePlugin;
import org.opensearch.transport.Netty4Plugin;

/** Runs a node with a search template and nine orders. The arguments are its folder, host and port. */
class OpenSearch extends Node {
    OpenSearch(Settings settings) {
        super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "node"),
            List.of(Netty4Plugin.class, MustachePlugin.class), true);
    }

    public static void main(String[] arguments) throws Exception {
        var settings = Settings.builder()
            .put("path.home", arguments[0])
            .put("network.host", arguments[1])
            .put("http.port", arguments[2])
            .put("transport.port", 0)
            .put("discovery.type", "single-node")
            .put("cluster.routing.allocation.disk.threshold_enabled", false);
        var client = new OpenSearch(settings.build()).start().client();
        var template = new BytesArray("""
            {"script": {"lang": "mustache", "source": {"query": {"match": {"state": "{{state}}"}}}}}""");
        client.admin().cluster().preparePutStoredScript().setId("by-state").setContent(template, XContentType.JSON).get();
        for (int number = 0; number < 9; number++) {
            client.prepareIndex("orders").setSource(Map.of("state", number < 2 ? "done" : "new")).get();
        }
        Thread.currentThread().join();
    }
}
